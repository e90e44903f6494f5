//go:build compat

package compat

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
)

// appCommand, as its first argument, makes the test binary act as a worker's app.
const appCommand = "serve-app"

type appMode string

const (
	// obeyPayloads makes the start of each payload choose the outcome.
	obeyPayloads appMode = "obey"
	// confirmAll makes every job succeed.
	confirmAll appMode = "confirm"
)

// The starts of the payloads that do not succeed with obeyPayloads.
const (
	rejectedPayload      = "invalid"
	failingPayload       = "failing"
	checkpointingPayload = "checkpointing"
	endlessPayload       = "endless"
)

// With obeyPayloads, the app announces taskTable and fails each failure job. With confirmAll it announces
// nothing, so a job is limited only by a stored table.
const (
	limitedTask = "book"
	taskTable   = `{"tasks":[{"name":"book","concurrency":1,"per":"account","startsPerSecond":50,"onFailure":"mark_failed"},{"name":"mark_failed","parameters":{"optional":["account"],"others":true}}]}`
)

// onceTask has one attempt until its job runs, and then two. The job thus keeps the record of its start, and still runs in a sample.
const onceTask = "charge"

func tableWithAttempts(attempts int) []byte {
	return fmt.Appendf(nil, `%s,{"name":%q,"attempts":%d}]}`, strings.TrimSuffix(taskTable, "]}"), onceTask, attempts)
}

func serveOnceTask(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("X-Workpulling-Applied") != "attempts" {
		_, err := callSidecar(r, http.MethodPut, "/tasks", tableWithAttempts(1))
		w.Header().Set("Retry-After", "1")
		http.Error(w, fmt.Sprint("announcing the tasks: ", err), http.StatusServiceUnavailable)
		return
	}
	if _, err := callSidecar(r, http.MethodPut, "/tasks", tableWithAttempts(2)); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	<-r.Context().Done()
}

// appLog is what the app logs for each job.
var appLog = strings.Repeat("log\n", 1024)

// delivery is what the app has received in one attempt.
type delivery struct {
	ID                  string
	Payload, Checkpoint string // as summarize returns them
	Header              map[string]string
}

// summarize stands for bytes that may be large or binary.
func summarize(data []byte) string {
	return fmt.Sprintf("%d bytes, %.20q, SHA-256 %x", len(data), data, sha256.Sum256(data))
}

// serveApp appends each delivery to a file. The result of a job is the start of its payload.
func serveApp(mode appMode, deliveriesFile string) error {
	file, err := os.OpenFile(deliveriesFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		payload, err := recordDelivery(file, r)
		asksFor := func(prefix string) bool { return mode == obeyPayloads && bytes.HasPrefix(payload, []byte(prefix)) }
		lacksLimits := r.Header.Get("Ce-Type") == limitedTask && r.Header.Get("Workpulling-Limited") == ""
		w.Header().Set("Workpulling-Log", "0 "+base64.StdEncoding.EncodeToString([]byte(appLog)))
		switch {
		case err != nil:
			http.Error(w, err.Error(), http.StatusInternalServerError)
		case mode == obeyPayloads && r.Header.Get("Ce-Type") == onceTask:
			serveOnceTask(w, r)
		case mode == obeyPayloads && lacksLimits:
			_, err := callSidecar(r, http.MethodPut, "/tasks", []byte(taskTable))
			w.Header().Set("Retry-After", "1")
			http.Error(w, fmt.Sprint("announcing the tasks: ", err), http.StatusServiceUnavailable)
		case mode == obeyPayloads && r.Header.Get("Ce-Workpullingfailed") != "":
			http.Error(w, "out of order", http.StatusInternalServerError)
		case asksFor(rejectedPayload):
			http.Error(w, "not a document", http.StatusUnprocessableEntity)
		case asksFor(failingPayload):
			http.Error(w, "out of order", http.StatusInternalServerError)
		case asksFor(checkpointingPayload):
			_, err := callSidecar(r, http.MethodPut, "/checkpoint", payload)
			http.Error(w, fmt.Sprint("saving a checkpoint: ", err), http.StatusInternalServerError)
		case asksFor(endlessPayload):
			<-r.Context().Done()
		default:
			_, _ = w.Write(payload[:min(len(payload), 100)])
		}
	}))
}

func recordDelivery(file io.Writer, r *http.Request) (payload []byte, err error) {
	if payload, err = io.ReadAll(r.Body); err != nil {
		return nil, err
	}
	id, err := url.PathUnescape(r.Header.Get("Ce-Workpullingmessageid"))
	if err != nil {
		return nil, err
	}
	d := delivery{ID: id, Payload: summarize(payload), Header: map[string]string{}}
	for name := range r.Header {
		if describesJob(name) {
			d.Header[name] = r.Header.Get(name)
		}
	}
	if r.Header.Get("Workpulling-Checkpoint-Bytes") != "" {
		checkpoint, err := callSidecar(r, http.MethodGet, "/checkpoint", nil)
		if err != nil {
			return nil, err
		}
		d.Checkpoint = summarize(checkpoint)
	}
	return payload, json.NewEncoder(file).Encode(d)
}

// describesJob reports whether a header comes from stored data alone.
func describesJob(header string) bool {
	options := []string{"Content-Type", "Workpulling-Key", "Workpulling-Priority", "Workpulling-Expires", "Workpulling-Limited"}
	isAttribute := strings.HasPrefix(header, "Ce-") && header != "Ce-Workpullingredelivered"
	return isAttribute || slices.Contains(options, header)
}

func callSidecar(job *http.Request, method, route string, body []byte) ([]byte, error) {
	request, err := http.NewRequestWithContext(job.Context(), method, job.Header.Get("Workpulling-Job-Url")+route, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	return io.ReadAll(response.Body)
}
