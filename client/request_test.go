package client

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sync/semaphore"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/kube/access"
	"github.com/workpulling/workpulling/internal/testkit"
)

// scripted is a producer that gives one answer after another, and then repeats the last. An answer is
// a status and a body, or "lost".
type scripted struct {
	standalone
	answers, bodies []string
	resets          int
}

func (s *scripted) reset(string) { s.resets++ }

func (s *scripted) send(flow string, _ access.Role, request *http.Request) (*http.Response, error) {
	if request.Body != nil {
		body, _ := io.ReadAll(request.Body)
		s.bodies = append(s.bodies, string(body))
	}
	answer := s.answers[0]
	if len(s.answers) > 1 {
		s.answers = s.answers[1:]
	}
	var status int
	if _, err := fmt.Sscan(answer, &status); err != nil {
		return nil, connectionLost(flow, io.EOF)
	}
	recorder := httptest.NewRecorder()
	recorder.WriteHeader(status)
	_, _ = recorder.WriteString(answer[3:])
	return recorder.Result(), nil
}

func script(answers ...string) (*Flow, *scripted) {
	s := &scripted{answers: answers}
	return (&Client{backend: s, clock: clock.RealClock{}}).Flow("f"), s
}

func TestACallReconnectsOnce(t *testing.T) {
	const expired = `401 {"type":"x/token-expired"}`
	for name, test := range map[string]struct {
		answers []string
		want    error
		resets  int
	}{
		"an expired token":  {[]string{expired, "200 {}"}, nil, 1},
		"a lost connection": {[]string{"lost", "200 {}"}, nil, 1},
		"a refused token":   {[]string{expired}, ErrForbidden, 2},
		"an outage":         {[]string{"lost"}, ErrUnavailable, 2},
		"an old producer":   {[]string{`404 {"type":"x/no-such-path"}`}, ErrUnsupported, 0},
		"no JSON":           {[]string{"502 <html>"}, ErrUnavailable, 0},
	} {
		flow, producer := script(test.answers...)
		if _, err := flow.Keys(t.Context(), 0); !errors.Is(err, test.want) || producer.resets != test.resets {
			t.Errorf("%s: %v after %d resets, want %v after %d", name, err, producer.resets, test.want, test.resets)
		}
	}
}

func TestSubmitRepeatsOnlyTheJobsOfAFullKey(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		const first = `200 {"line":1,"problem":{"type":"x/key-full","status":429,"retryAfterSeconds":1}} {"line":2,"id":"local|b","new":true}`
		flow, producer := script(first, `200 {"line":1,"id":"local|a","new":true}`)
		s := submitter{flow: flow, memory: semaphore.NewWeighted(readAheadBytes), retries: retries{clock: clock.RealClock{}, patient: true}}
		lines := []*line{newLine(0, "local", "", Submission{ID: "a", Key: "full"}), newLine(1, "local", "", Submission{ID: "b", Key: "other"})}
		s.memory.TryAcquire(readAheadBytes)
		if err := s.store(t.Context(), lines); err != nil || s.counts != (SubmitCounts{New: 2}) {
			t.Errorf("store() = %v with %+v", err, s.counts)
		}
		if last := producer.bodies[len(producer.bodies)-1]; strings.Contains(last, `"id":"b"`) {
			t.Errorf("a stored job was sent again: %s", last)
		}
	})
}

func TestSubmitWaitsForRoomButNotForAnOutage(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		const full = `200 {"line":1,"problem":{"type":"x/no-credit","status":429,"retryAfterSeconds":5}}`
		flow, producer := script(append(slices.Repeat([]string{full}, 100), `200 {"line":1,"id":"local|1","new":true}`, "lost")...)
		stored, waits, start := make(chan Receipt, 1), 0, time.Now()
		counts, err := flow.Submit(t.Context(), func(yield func(Submission) bool) {
			yield(Submission{ID: "1"})
			<-stored
			yield(Submission{ID: "2"})
		}, SubmitOptions{OnReceipt: func(r Receipt) { stored <- r }, OnWait: func(error) { waits++ }})
		if diff := cmp.Diff(SubmitCounts{New: 1}, counts); diff != "" || !errors.Is(err, ErrUnavailable) {
			t.Errorf("Submit() = %v (-want +got):\n%s", err, diff)
		}
		if took := time.Since(start); took != 500*time.Second+outageTimeout || waits < 100 {
			t.Errorf("Submit() gave up after %s and %d waits", took, waits)
		}
		if last := producer.bodies[len(producer.bodies)-1]; strings.Contains(last, `"id":"1"`) {
			t.Errorf("a stored job was sent again: %s", last)
		}
	})
}
