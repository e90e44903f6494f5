package surface

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
	"k8s.io/apimachinery/pkg/types"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/redact"
)

// secret is in everything that the handler writes, and in no payload.
const secret = "sk-secret-123"

const (
	flowPath = "/v1/flows/" + flowName
	batchID  = "system:serviceaccount:shop:owner|night"
)

// troubledJobs are named after what their handler does, in the order of their sequences.
var troubledJobs = []string{"rejects", "fails", "delays", "reports"}

// newTroubledWorld has a batch of the owner with the troubledJobs.
func newTroubledWorld(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	t.Setenv(runtimeconfig.EnvSocket, w.at[appSocket])
	var failures atomic.Int32
	w.run(func(serving context.Context) error {
		return workpulling.Serve(serving, func(ctx context.Context, d workpulling.Delivery) error {
			switch job := string(d.Payload); {
			case job == "rejects":
				return workpulling.Reject(errors.New(secret))
			case job == "fails" && failures.Add(1) <= 3: // enough for the status to name it
				panic(secret)
			case job == "reports":
				workpulling.ReportProgress(ctx, 50, secret)
				<-serving.Done()
				return nil
			}
			return workpulling.RetryAfter(time.Hour, errors.New(secret))
		})
	})
	for _, job := range troubledJobs {
		header := http.Header{"Ce-Specversion": {"1.0"}, "Ce-Source": {"s"}, "Ce-Id": {job}, "Ce-Type": {"mail"}, "Workpulling-Batch": {"night"}}
		w.caller(producerIntake, owner).read(http.MethodPost, flowPath+"/jobs", header, job)
	}
	for job, text := range map[string]string{"rejects": `"dead-lettered"`, "fails": `"delayed"`, "delays": `"delayed"`, "reports": `"percent":50`} {
		testkit.Eventually(t, "the job "+job, func() bool {
			return strings.Contains(w.caller(producerIntake, owner).read(http.MethodGet, flowPath+"/jobs/s|"+job, nil, ""), text)
		})
	}
	return w
}

// read returns the headers and the body of an answer.
func (c *caller) read(method, path string, header http.Header, body string) string {
	c.w.t.Helper()
	scheme := "http"
	if c.at == producerIntake {
		scheme = "https"
	}
	request, err := http.NewRequestWithContext(c.w.t.Context(), method, scheme+"://"+producerHost+path, strings.NewReader(body))
	if err != nil {
		c.w.t.Fatal(err)
	}
	if header != nil {
		request.Header = header
	}
	request.Header.Set("Authorization", "Bearer "+c.w.bearer(c.as))
	response, err := c.client.Do(request)
	if err != nil {
		c.w.t.Fatal(err)
	}
	defer response.Body.Close()
	answer, _ := io.ReadAll(response.Body)
	return fmt.Sprint(response.Header, string(answer))
}

// readGRPC calls a unary method with those of the fields that its request has.
func (w *world) readGRPC(at listener, as credential, what, fields string) string {
	w.t.Helper()
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.Replace(what, "/", ".", 1)))
	if err != nil {
		w.t.Fatal(err)
	}
	method := found.(protoreflect.MethodDescriptor)
	request, response := dynamicpb.NewMessage(method.Input()), dynamicpb.NewMessage(method.Output())
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(fields), request); err != nil {
		w.t.Fatal(err)
	}
	conn := w.dialGRPC(at, as)
	defer conn.Close()
	err = conn.Invoke(metadata.AppendToOutgoingContext(w.t.Context(), "authorization", "Bearer "+w.bearer(as)), "/"+what, request, response)
	return fmt.Sprint(response, err)
}

// revealing returns those of the rows that answer with the secret for any of the jobs.
func (w *world) revealing(as credential, rows []row) (routes []string) {
	w.t.Helper()
	for _, r := range rows {
		for n, job := range troubledJobs {
			var answer string
			if method, path, isHTTP := strings.Cut(r.what, " "); isHTTP {
				path = strings.NewReplacer("{flow}", flowName, "{id}", "s|"+job, "{batch}", url.PathEscape(batchID), "{sequence}", fmt.Sprint(n+1)).Replace(path)
				answer = w.caller(r.at, as).read(method, path, nil, "")
			} else {
				answer = w.readGRPC(r.at, as, r.what, fmt.Sprintf(`{"messageId": %q, "batch": %q}`, "s|"+job, batchID))
			}
			if strings.Contains(answer, secret) {
				routes = append(routes, strings.Replace(r.what, "/v1/flows/{flow}/", "", 1))
				break
			}
		}
	}
	return routes
}

// rowsOf returns the routes and unary methods of the listeners, split into those that only read and the others.
func rowsOf(listeners ...listener) (reading, changing []row) {
	methods := services()
	for _, r := range table {
		switch {
		case !slices.Contains(listeners, r.at), methods[r.what] != streams{}:
		case strings.HasPrefix(r.what, "GET "), strings.Contains(r.what, "/Get"), strings.Contains(r.what, "/List"):
			reading = append(reading, r)
		default:
			changing = append(changing, r)
		}
	}
	return reading, changing
}

func TestOnlyOwnersAndReadersOfPayloadsGetAHandlersText(t *testing.T) {
	testkit.Long(t)
	w := newTroubledWorld(t)
	reading, changing := rowsOf(producerStreams, producerIntake)
	withText := []string{
		"workpulling.v1.Jobs/GetJob", "workpulling.v1.Jobs/ListJobs", "workpulling.v1.Jobs/GetResult",
		"workpulling.v1.Batches/ListBatchJobs", "workpulling.v1.Batches/ListBatchResults", "workpulling.v1.DeadLetters/ListDeadLetters",
		"GET jobs/{id}", "GET jobs", "GET status", "GET jobs/{id}/result", "GET batches/{batch}/jobs", "GET batches/{batch}/results",
		"GET dead-letters", "GET dead-letters/{sequence}",
	}
	for as, want := range map[credential][]string{
		owner: withText, admin: withText, viewer: nil, steerer: nil, submitter: nil,
	} {
		if diff := cmp.Diff(want, w.revealing(as, reading)); diff != "" {
			t.Errorf("routes that give %s the text (-want +got):\n%s", as, diff)
		}
	}

	t.Run("the verb read gives that of dead letters", func(t *testing.T) {
		for job, want := range map[string]bool{"rejects": true, "delays": false} {
			if answer := w.caller(producerIntake, keeper).read(http.MethodGet, flowPath+"/jobs/s|"+job, nil, ""); strings.Contains(answer, secret) != want {
				t.Errorf("%s: %s", job, answer)
			}
		}
	})

	t.Run("a viewer gets the rest", func(t *testing.T) {
		for path, parts := range map[string][]string{
			"/dead-letters": {`"type":"mail"`, redact.Notice},
			"/status":       {`"percent":50`, "handler panicked " + redact.Notice},
		} {
			answer := w.caller(producerIntake, viewer).read(http.MethodGet, flowPath+path, nil, "")
			for _, part := range parts {
				if !strings.Contains(answer, part) {
					t.Errorf("%s lacks %s: %s", path, part, answer)
				}
			}
		}
	})

	t.Run("a filter finds only what the caller may read", func(t *testing.T) {
		for _, c := range []struct {
			as                    credential
			method, route, reason string
			want                  string
		}{
			{owner, http.MethodGet, "", secret, "s|rejects"},
			{admin, http.MethodGet, "", secret, "s|rejects"},
			{viewer, http.MethodGet, "", redact.Notice, "s|rejects"},
			{viewer, http.MethodGet, "", secret, `"items":[]`},
			{steerer, http.MethodPost, "/redrive", secret, `"done":0`},
			{steerer, http.MethodPost, "/drop", secret, `"done":0`},
			{steerer, http.MethodPost, "/drop", "payload", `"done":0`},
		} {
			path := flowPath + "/dead-letters" + c.route + "?reason=" + url.QueryEscape(c.reason)
			if answer := w.caller(producerIntake, c.as).read(c.method, path, nil, ""); !strings.Contains(answer, c.want) {
				t.Errorf("%s as %s lacks %s: %s", path, c.as, c.want, answer)
			}
		}
	})

	t.Run("the operator gets no text for its conditions", func(t *testing.T) {
		var report string
		testkit.Eventually(t, "a report of the failing job", func() bool {
			latest, _ := w.reports.Live(types.NamespacedName{Namespace: namespace, Name: flowName})
			report = latest.Stats.String()
			return latest.Stats.GetFailingJob() != ""
		})
		if strings.Contains(report, secret) {
			t.Error(report)
		}
	})

	// These come last, because they end the jobs.
	ofSockets, changingOfSockets := rowsOf(intakeSocket, producerSocket, producerMetrics, workerMetrics)
	if routes := w.revealing(steerer, slices.Concat(ofSockets, changingOfSockets, changing)); routes != nil {
		t.Errorf("%v give the text", routes)
	}
}
