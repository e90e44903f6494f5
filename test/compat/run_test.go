//go:build compat

package compat

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/onsi/gomega"
)

// run is one `workpulling run`, of any release.
type run struct {
	t      *testing.T
	client *http.Client
	stop   func(os.Signal)
}

// refusal is an answer whose status is not 2xx.
type refusal struct {
	status int
	text   string
}

func (r refusal) Error() string { return r.text }

func statusOf(err error) int {
	answer, _ := errors.AsType[refusal](err)
	return answer.status
}

// request returns the body of a 2xx answer. The path is below the flow's.
func (r *run) request(f *flow, method, path string, header http.Header, body []byte) ([]byte, error) {
	request, err := http.NewRequestWithContext(r.t.Context(), method, "http://localhost/v1/flows/"+f.Name+"/"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header = header
	response, err := r.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode/100 != 2 {
		return nil, refusal{response.StatusCode, fmt.Sprintf("%s %s/%s: %s %s", method, f.Name, path, response.Status, answer)}
	}
	return answer, err
}

// settledRequest repeats a request while the flow is not ready for it.
func (r *run) settledRequest(f *flow, method, path string, header http.Header, body []byte) (answer []byte, err error) {
	r.t.Helper()
	r.eventually(func() int {
		answer, err = r.request(f, method, path, header, body)
		return statusOf(err)
	}).ShouldNot(gomega.Equal(http.StatusServiceUnavailable))
	return answer, err
}

// call sends a request without a body, which must succeed.
func (r *run) call(f *flow, method, path string) []byte {
	r.t.Helper()
	answer, err := r.settledRequest(f, method, path, nil, nil)
	must(r.t, err)
	return answer
}

func (r *run) eventually(poll any) gomega.AsyncAssertion {
	r.t.Helper()
	return gomega.NewWithT(r.t).Eventually(poll, time.Minute, 50*time.Millisecond)
}

func decode[T any](t *testing.T, text []byte) (value T) {
	t.Helper()
	must(t, json.Unmarshal(text, &value))
	return value
}

// The states of a job.
const (
	stored       = "stored"
	confirmed    = "confirmed"
	deadLettered = "dead-lettered"
)

// jobState holds the fields of receipts and look-ups that the tests act on.
type jobState struct {
	ID, State, Phase string
	Sequence         int64
	Attempts         int
	New              bool
}

func jobPath(id string) string { return "jobs/" + url.PathEscape(id) }

func (r *run) lookUp(f *flow, id string) jobState {
	r.t.Helper()
	return decode[jobState](r.t, r.call(f, http.MethodGet, jobPath(id)))
}

func (r *run) post(f *flow, s *submission) jobState {
	r.t.Helper()
	answer, err := r.settledRequest(f, http.MethodPost, "jobs", s.Header, bytes.Repeat(s.Body, max(s.Copies, 1)))
	must(r.t, err)
	return decode[jobState](r.t, answer)
}

func (r *run) awaitState(f *flow, state string, ids ...string) {
	r.t.Helper()
	for _, id := range ids {
		r.eventually(func() jobState { return r.lookUp(f, id) }).Should(gomega.HaveField("State", state), f.Name)
	}
}

// finalStepPrefix begins the id of a job that waits for its batch.
const finalStepPrefix = "|then|"

// finishJobs ends the delay or back-off of each unfinished job, and waits until all have succeeded.
func (r *run) finishJobs(f *flow) {
	r.t.Helper()
	for _, id := range f.Unfinished {
		if r.lookUp(f, id).Phase == "scheduled" && !strings.HasPrefix(id, finalStepPrefix) {
			r.call(f, http.MethodPost, jobPath(id)+"/run")
		}
	}
	r.awaitState(f, confirmed, f.Unfinished...)
}
