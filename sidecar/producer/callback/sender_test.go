package callback

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// fixture is both the flow and the receiver of a Sender.
type fixture struct {
	*Sender
	results    map[string]queue.StoredResult
	resultErrs map[string]error
	latency    time.Duration // of each call of the queue
	bytesRead  int           // of the bodies of results

	mu        sync.Mutex
	pending   []queue.Callback
	last      int64
	queueErr  error
	loadErr   error
	answer    func(host, id string) (int, error)
	requests  int
	delivered map[string]int

	secretFile string
	retryAfter string
	lastHeader http.Header
	lastBody   []byte
}

func start(t *testing.T, answer func(host, id string) (int, error)) *fixture {
	return startFixture(t, &fixture{answer: answer})
}

func startFixture(t *testing.T, f *fixture) *fixture {
	f.delivered = map[string]int{}
	f.Sender = New(Options{Transport: f, QueueID: "a.b", SecretFile: f.secretFile})
	f.SetReceiver(Receiver{URL: "http://receiver/hook?secret=hunter2"})
	var running sync.WaitGroup
	running.Go(func() { f.Run(t.Context(), f) })
	t.Cleanup(running.Wait)
	return f
}

func (f *fixture) change(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

// finish adds outcomes for the jobs prefix-0, prefix-1, …
func (f *fixture) finish(prefix string, n int) {
	f.change(func() {
		for i := range n {
			f.last++
			ref := queue.JobRef{MessageID: fmt.Sprint(prefix, "-", i), StoreSeq: f.last}
			f.pending = append(f.pending, queue.Callback{Number: f.last, JobRef: ref, Type: "send", At: time.Now(), Status: queue.StatusConfirmed})
		}
	})
	f.Wake()
}

// after lets time pass, and returns the numbers of requests and of distinct delivered jobs.
func (f *fixture) after(d time.Duration) (requests, delivered int) {
	<-time.After(d)
	synctest.Wait()
	f.change(func() { requests, delivered = f.requests, len(f.delivered) })
	return requests, delivered
}

func (f *fixture) Capabilities(context.Context) (protocol.Capabilities, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return 0, f.loadErr
}

func (f *fixture) ListCallbacks(_ context.Context, after int64, limit int) ([]queue.Callback, int64, error) {
	<-time.After(f.latency)
	f.mu.Lock()
	defer f.mu.Unlock()
	page := slices.DeleteFunc(slices.Clone(f.pending), func(c queue.Callback) bool { return c.Number <= after })
	return page[:min(limit, len(page))], int64(len(f.pending)), f.queueErr
}

func (f *fixture) RemoveCallbacks(_ context.Context, numbers []int64) error {
	<-time.After(f.latency)
	f.change(func() {
		f.pending = slices.DeleteFunc(f.pending, func(c queue.Callback) bool { return slices.Contains(numbers, c.Number) })
	})
	return nil
}

func (f *fixture) Results(_ context.Context, ids []string, maxBytes int64) (results []queue.StoredResult, _ error) {
	<-time.After(f.latency)
	var read int64
	for _, id := range ids {
		if err := f.resultErrs[id]; err != nil {
			return nil, err
		}
		stored := f.results[id]
		if maxBytes == 0 {
			stored.Body = nil
		}
		results, read = append(results, stored), read+int64(len(stored.Body))
		f.bytesRead += len(stored.Body)
		if maxBytes > 0 && read >= maxBytes {
			break
		}
	}
	return results, nil
}

func (f *fixture) RoundTrip(r *http.Request) (*http.Response, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requests++
	f.lastHeader = r.Header
	f.lastBody, _ = io.ReadAll(r.Body)
	id := r.Header.Get("Ce-Subject")
	status, err := f.answer(r.Host, id)
	if err != nil {
		return nil, err
	}
	if status == http.StatusOK {
		f.delivered[id]++
	}
	return &http.Response{StatusCode: status, Header: http.Header{"Retry-After": {f.retryAfter}}, Body: http.NoBody}, nil
}

func accept(_, _ string) (int, error) { return http.StatusOK, nil }

func wantStatus(t *testing.T, f *fixture, want Status) {
	t.Helper()
	if diff := cmp.Diff(want, f.Status()); diff != "" {
		t.Errorf("status (-want +got):\n%s", diff)
	}
}

func TestOutcomesAreDeliveredAtOnceAndOnlyOnce(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := start(t, accept)
		f.finish("job", 200)
		if _, delivered := f.after(0); delivered != 200 {
			t.Errorf("%d outcomes were delivered at once, want 200", delivered)
		}
		wantStatus(t, f, Status{})
		if requests, _ := f.after(time.Hour); requests != 200 {
			t.Errorf("%d requests, want 200", requests)
		}
	})
}

func TestALoadingQueueIsNoFailure(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := startFixture(t, &fixture{answer: accept, loadErr: endpoint.ErrUnavailable, queueErr: endpoint.ErrUnavailable})
		f.finish("job", 3)
		f.after(time.Minute)
		wantStatus(t, f, Status{Pending: 1})
		f.change(func() { f.loadErr, f.queueErr = nil, nil })
		if _, delivered := f.after(2 * loadPoll); delivered != 3 {
			t.Errorf("%d outcomes were delivered after the queue loaded, want 3", delivered)
		}
		wantStatus(t, f, Status{})
	})
}

func TestAnUnavailableReceiverIsSparedAndLaterGetsEverything(t *testing.T) {
	for failure, answer := range map[string]func(_, _ string) (int, error){
		"the receiver is unavailable: connection refused": func(_, _ string) (int, error) { return 0, errors.New("connection refused") },
		"the receiver is unavailable: it answered 503":    func(_, _ string) (int, error) { return http.StatusServiceUnavailable, nil },
	} {
		testkit.Synctest(t, func(t *testing.T) {
			f := start(t, answer)
			f.finish("job", 2000)
			if requests, _ := f.after(2 * time.Minute); requests > 1200 {
				t.Errorf("%d requests in two minutes, want at most %d", requests, 1200)
			}
			wantStatus(t, f, Status{Pending: 2000, Failure: failure + ", and requests are slowed after 48 failures in a row"})
			f.change(func() { f.answer = accept })
			if _, delivered := f.after(30 * time.Second); delivered != 2000 {
				t.Errorf("%d outcomes were delivered after the outage, want 2000", delivered)
			}
			wantStatus(t, f, Status{})
		})
	}
}

func TestTimeoutsAndRateLimitsHaveTheirOwnRemedies(t *testing.T) {
	for _, c := range []struct {
		status        int
		err           error
		cause, remedy string
	}{
		{0, context.DeadlineExceeded, "within 10 seconds", "answer before slow work"},
		{http.StatusTooManyRequests, nil, "429", "rate limit"},
	} {
		testkit.Synctest(t, func(t *testing.T) {
			f := start(t, func(_, _ string) (int, error) { return c.status, c.err })
			f.finish("job", 1)
			f.after(time.Minute)
			if got := f.Status(); !strings.Contains(got.Failure, c.cause) || !strings.Contains(got.Remedy, c.remedy) {
				t.Errorf("the status is %+v, want %q and %q", got, c.cause, c.remedy)
			}
		})
	}
}

func TestRefusedOutcomesHoldUpNoOther(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := start(t, func(_, id string) (int, error) {
			if strings.HasPrefix(id, "bad") {
				return http.StatusBadRequest, nil
			}
			return http.StatusOK, nil
		})
		f.finish("bad", 3*pageSize)
		f.after(2 * time.Minute)
		f.finish("good", 5)
		if _, delivered := f.after(0); delivered != 5 {
			t.Errorf("%d outcomes passed the refused ones, want 5", delivered)
		}
		f.after(removalDelay) // delivered outcomes count as pending until their batch is removed
		if status := f.Status(); status.Pending != 3*pageSize || !strings.Contains(status.Failure, "answered 400") {
			t.Errorf("the status is %+v, want the refused outcomes and the cause", status)
		}
	})
}

func TestOutcomesWaitForANewURL(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := start(t, func(host, _ string) (int, error) {
			if host == "receiver" {
				return http.StatusNotFound, nil
			}
			return http.StatusOK, nil
		})
		f.finish("job", 100)
		f.after(time.Minute)
		f.SetReceiver(Receiver{URL: ""})
		before, _ := f.after(0)
		if requests, _ := f.after(time.Hour); requests != before {
			t.Errorf("%d requests without a URL", requests-before)
		}
		wantStatus(t, f, Status{})
		f.SetReceiver(Receiver{URL: "http://other"})
		if _, delivered := f.after(0); delivered != 100 {
			t.Errorf("%d outcomes reached the new URL, want 100", delivered)
		}
	})
}

func TestAResultThatCannotBeReadIsNotBlamedOnTheReceiver(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := startFixture(t, &fixture{answer: accept, resultErrs: map[string]error{"job-0": endpoint.ErrUnavailable}})
		f.finish("job", 1)
		f.after(time.Minute)
		wantStatus(t, f, Status{Pending: 1, Failure: "the queue is unavailable: endpoint: unavailable", Remedy: "check the flow's volume or database"})
	})
}

func TestOutcomesThatCannotBeCountedArePending(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := start(t, accept)
		f.after(0)
		f.change(func() { f.queueErr = errors.New("timeout") })
		f.finish("job", 3)
		f.after(time.Minute)
		wantStatus(t, f, Status{Pending: 1, Failure: "the queue is unavailable: timeout", Remedy: "check the flow's volume or database"})
		f.change(func() { f.queueErr = nil })
		if _, delivered := f.after(2 * time.Minute); delivered != 3 {
			t.Errorf("%d outcomes were delivered, want 3", delivered)
		}
		wantStatus(t, f, Status{})
	})
}

func TestNumbersThatARestoredQueueReusesAreDelivered(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := start(t, accept)
		f.finish("before", 10)
		f.after(time.Minute)
		f.change(func() { f.last = 0 })
		f.finish("after", 3)
		if _, delivered := f.after(time.Minute); delivered != 13 {
			t.Errorf("%d outcomes were delivered, want 13", delivered)
		}
	})
}

func TestARestoreDuringAPauseLosesNoOutcome(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := startFixture(t, &fixture{retryAfter: "60", answer: func(_, _ string) (int, error) { return http.StatusTooManyRequests, nil }})
		f.finish("before", 100)
		f.after(time.Second)
		f.change(func() { f.pending, f.last, f.answer = nil, 0, accept })
		f.finish("after", 100)
		f.after(3 * time.Minute)
		for i := range 100 {
			if n := f.delivered[fmt.Sprint("after-", i)]; n != 1 {
				t.Fatalf("outcome %d was delivered %d times", i, n)
			}
		}
		wantStatus(t, f, Status{})
	})
}

func TestAFailureEndsIfARestoreLosesItsOutcome(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := start(t, func(_, _ string) (int, error) { return http.StatusBadRequest, nil })
		f.finish("job", 1)
		f.after(time.Minute)
		f.change(func() { f.pending = nil })
		f.after(time.Minute)
		wantStatus(t, f, Status{})
	})
}

func TestOnlyA429WithRetryAfterPausesAllRequests(t *testing.T) {
	for _, c := range []struct {
		status     int
		retryAfter string
		pause      time.Duration
	}{
		{429, "60", time.Minute},
		{429, "1.5", 1500 * time.Millisecond},
		{429, "Sat, 01 Jan 2000 00:02:00 GMT", 2 * time.Minute},
		{429, "99999999999999999999", time.Hour},
		{429, "Fri, 31 Dec 1999 00:00:00 GMT", 0},
		{429, "-1", 0},
		{429, "", 0},
		{503, "60", 0},
	} {
		testkit.Synctest(t, func(t *testing.T) {
			f := startFixture(t, &fixture{retryAfter: c.retryAfter, answer: func(_, _ string) (int, error) { return c.status, nil }})
			f.finish("first", 1)
			f.after(0)
			f.change(func() { f.answer = accept })
			f.finish("next", 5)
			if c.pause == 0 {
				if _, delivered := f.after(0); delivered != 5 {
					t.Errorf("%+v: %d new outcomes were delivered at once, want 5", c, delivered)
				}
				return
			}
			until := time.Now().Add(c.pause).UTC().Format(time.RFC3339)
			requests, _ := f.after(c.pause - 1)
			if status := f.Status(); requests != 1 || status.Pending != 6 || !strings.HasSuffix(status.Failure, "paused until "+until) {
				t.Errorf("%+v: %d requests and the status %+v during the pause", c, requests, status)
			}
			f.after(1)
			wantStatus(t, f, Status{})
		})
	}
}

func FuzzRetryAfter(f *testing.F) {
	f.Add("NaN", "")
	f.Add("Fri, 31 Dec 9999 00:00:00 GMT", "Sat, 01 Jan 2000 00:00:00 GMT")
	f.Fuzz(func(t *testing.T, value, date string) {
		if pause := retryAfter(http.Header{"Retry-After": {value}, "Date": {date}}, time.Unix(0, 0)); pause < 0 || pause > time.Hour {
			t.Errorf("a pause of %v", pause)
		}
	})
}

func TestTheCompletionOfABatchHasItsCounts(t *testing.T) {
	const counts = `"total":3,"counts":{"stored":0,"confirmed":2,"deadLettered":1,"dropped":0,"cancelled":0}`
	c := queue.Callback{MessageID: "ann|may", StoreSeq: 7, Status: queue.StatusBatchCompleted, Reason: "{" + counts + "}", At: time.Unix(0, 0)}
	body, err := encode(Options{Namespace: "shop", Flow: "orders"}, c, nil)
	want := `{"namespace":"shop","flow":"orders","id":"ann|may","batch":"may","state":"complete",` + counts + `,"at":"1970-01-01T00:00:00Z"}` + "\n"
	if diff := cmp.Diff(want, string(body)) + cmp.Diff("dev.workpulling.batch.completed", eventType(c)); err != nil || diff != "" {
		t.Errorf("error %v (-want +got):\n%s", err, diff)
	}
}

func TestTheRequestIsACloudEventAndIsNotRedirected(t *testing.T) {
	requests := make(chan []string, 2)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got := []string{r.Method, string(bytes.TrimSpace(body))}
		for _, name := range []string{"Authorization", "Ce-Type", "Ce-Source", "Ce-Id", "Ce-Subject"} {
			got = append(got, r.Header.Get(name))
		}
		requests <- got
		http.Redirect(w, r, "/login", http.StatusFound)
	}))
	defer server.Close()
	s := New(Options{Namespace: "shop", Flow: "orders", Token: "token"})
	callback := queue.Callback{
		Number: 3, MessageID: "größe 1", StoreSeq: 7, Status: queue.StatusDeadLettered,
		Attempts: 2, Reason: "broken", Key: "acme", At: time.Unix(1, 0),
	}
	body, err := encode(s.options, callback, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.post(t.Context(), newTarget(server.URL, s.options), nil, callback, body).err; err == nil || len(requests) != 1 {
		t.Errorf("a redirect gave the error %v after %d requests, want an error after one", err, len(requests))
	}
	want := []string{
		"POST",
		`{"namespace":"shop","flow":"orders","id":"größe 1","sequence":7,"key":"acme","state":"dead-lettered",` +
			`"attempts":2,"reason":"broken","at":"1970-01-01T00:00:01Z"}`,
		"Bearer token", "dev.workpulling.job.dead-lettered", "/namespaces/shop/workpullingflows/orders", "3-1000000",
		"gr%C3%B6%C3%9Fe%201",
	}
	if diff := cmp.Diff(want, <-requests); diff != "" {
		t.Errorf("request (-want +got):\n%s", diff)
	}
}

func TestAnOutcomeNamesItsTask(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := start(t, func(string, string) (int, error) { return http.StatusOK, nil })
		f.finish("job", 1)
		f.after(time.Second)
		if !bytes.Contains(f.lastBody, []byte(`"type":"send"`)) {
			t.Errorf("the body is %s", f.lastBody)
		}
	})
}
