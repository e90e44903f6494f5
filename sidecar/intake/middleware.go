package intake

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"runtime/debug"
	"strings"
)

// instrument counts every response, including those for unknown paths, and recovers from panics.
func (i *Intake) instrument(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		recorder := &statusRecorder{ResponseWriter: w}
		defer func() {
			if recorder.status != 0 { // 0: the connection was cut instead
				i.options.OnAnswer(recorder.status)
			}
		}()
		defer i.recoverPanic(recorder)
		if r.RequestURI == "*" { // the mux would answer with an empty body
			kindNoPath.problem().write(recorder)
			return
		}
		next.ServeHTTP(recorder, r)
	})
}

// recoverPanic must be deferred. It logs a panic and answers with a problem that names the log
// entry. If the response has begun, it aborts it, so that it cannot pass for a complete one.
func (i *Intake) recoverPanic(w *statusRecorder) {
	cause := recover()
	if cause == nil {
		return
	}
	if err, ok := cause.(error); ok && errors.Is(err, http.ErrAbortHandler) {
		panic(cause)
	}
	what := fmt.Sprintf("%T", cause) // its text might quote a body
	if fault, ok := cause.(runtime.Error); ok {
		what = fault.Error()
	}
	p := kindInternal.problem()
	p.Instance = "urn:workpulling:intake:" + rand.Text()
	i.options.Log.Error(nil, "A request met a bug of the intake", "instance", p.Instance, "panic", what, "stack", string(debug.Stack()))
	if w.status != 0 {
		panic(http.ErrAbortHandler)
	}
	p.write(w)
}

// writeNoRoute answers a request that matches no route. methods are those that its path allows.
func writeNoRoute(w http.ResponseWriter, methods []string) {
	if len(methods) == 0 {
		kindNoPath.problem().write(w)
		return
	}
	w.Header().Set("Allow", strings.Join(methods, ", "))
	kindMethod.problem().write(w)
}

// allowedMethods returns the methods that have a route for the request's path.
func allowedMethods(mux *http.ServeMux, r *http.Request) (methods []string) {
	for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodDelete} {
		other := *r
		other.Method = method
		if _, pattern := mux.Handler(&other); pattern != "/" {
			methods = append(methods, method)
		}
	}
	return methods
}

// statusRecorder remembers the status of an answer, 0 while there is none.
type statusRecorder struct {
	http.ResponseWriter
	status int
}

func (s *statusRecorder) WriteHeader(status int) {
	s.status = status
	s.ResponseWriter.WriteHeader(status)
}

func (s *statusRecorder) Write(p []byte) (int, error) {
	if s.status == 0 {
		s.status = http.StatusOK
	}
	return s.ResponseWriter.Write(p)
}

// Unwrap lets http.ResponseController reach the connection.
func (s *statusRecorder) Unwrap() http.ResponseWriter { return s.ResponseWriter }
