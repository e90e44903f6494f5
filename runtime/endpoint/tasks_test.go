package endpoint_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/runtime/queue/queuetest"
)

// taskFlow remembers ids for taskWindow, and results for taskRetention.
type taskFlow struct {
	*flow
	t     *testing.T
	queue *memory.Queue
}

const (
	taskWindow    = 10 * time.Second
	taskRetention = time.Minute
)

func startTaskFlow(t *testing.T, edit func(*endpoint.ProducerOptions)) taskFlow {
	q, err := memory.New(memory.Options{DeduplicationWindow: taskWindow})
	if err != nil {
		t.Fatal(err)
	}
	f := taskFlow{newPipedFlow(t, q), t, q}
	f.options.Results = queue.ResultBounds{MaxAge: taskRetention, MaxBytes: 1 << 20}
	f.options.Config.MaxResultBytes = 100
	edit(&f.options)
	f.start(t)
	newCrew().join(t, f.flow, "w", func(ctx context.Context, d protocol.Delivery) endpoint.Result {
		switch cloudevents.TypeOf(d.Job.Headers) {
		case "bad":
			return endpoint.Result{Outcome: protocol.Rejected}
		case "slow":
			<-time.After(3 * time.Second)
		}
		return succeed(ctx, d)
	})
	<-time.After(time.Second)
	return f
}

func (f taskFlow) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// store takes headers as name=value.
func (f taskFlow) store(id string, headers ...string) queue.JobRef {
	job := jobNamed(id)
	for _, header := range headers {
		name, value, _ := strings.Cut(header, "=")
		job.Headers[name] = value
	}
	receipt, err := f.producer.Submit(f.t.Context(), job, endpoint.Digest(job))
	f.must(err)
	receipt.Acknowledge()
	return queue.JobRef{MessageID: id, StoreSeq: receipt.StoreSeq}
}

func (f taskFlow) replaceDeadLetter(ref queue.JobRef) {
	job := jobNamed(ref.MessageID)
	replaces := &protocol.Replacement{StoreSeq: ref.StoreSeq, Status: queue.StatusDeadLettered}
	answer := f.producer.SubmitBatch(f.t.Context(), []endpoint.Submission{{Job: job, Digest: endpoint.Digest(job), Replaces: replaces}})[0]
	f.must(answer.Err)
	answer.Receipt.Acknowledge()
}

// wantListed compares the id, type and key of the jobs on all pages.
func (f taskFlow) wantListed(q endpoint.JobQuery, want ...string) {
	f.t.Helper()
	var got []string
	for more := true; more; more = q.After != 0 {
		page, err := f.producer.ListJobs(f.t.Context(), q)
		f.must(err)
		for _, job := range page.Jobs {
			got = append(got, strings.TrimSpace(job.MessageID+" "+job.Type+" "+job.Schedule.Key))
		}
		q.After = page.Next
	}
	if diff := cmp.Diff(want, got); diff != "" {
		f.t.Errorf("the list for %+v (-want +got):\n%s", q, diff)
	}
}

func TestAJobIsListedAsLongAsItsResultIsKept(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := startTaskFlow(t, func(*endpoint.ProducerOptions) {})
		began := time.Now()
		f.store("a", "ce-type=slow", "workpulling-key=acme", "workpulling-delay=2")
		f.store("b", "ce-type=bad")
		all := []string{"a slow acme", "b bad"}
		for i := range 600 { // more than a page
			all = append(all, f.store(fmt.Sprint(i)).MessageID)
		}
		f.store("c", "ce-type=slow", "workpulling-delay=1h")
		all = append(all, "c slow")
		for range 3 { // within the deduplication window, and then after it and a restart
			<-time.After(taskWindow - time.Second)
			f.wantListed(endpoint.JobQuery{Limit: 250}, all...)
			f.wantListed(endpoint.JobQuery{Type: "slow", Limit: 1}, "a slow acme", "c slow")
			f.wantListed(endpoint.JobQuery{Type: cloudevents.DefaultType}, all[2:602]...)
			f.wantListed(endpoint.JobQuery{Type: "slow", State: queue.StatusStored}, "c slow")
			f.wantListed(endpoint.JobQuery{Key: "acme", State: queue.StatusConfirmed}, "a slow acme")
			f.wantListed(endpoint.JobQuery{Since: began.Add(4 * time.Second)}, "a slow acme")
			f.stop()
			f.start(t)
		}
		<-time.After(time.Second)
		found, err := f.producer.DescribeJobs(t.Context(), []int64{1})
		f.must(err)
		job := found[0]
		since := func(at time.Time) time.Duration { return at.Sub(began).Round(time.Second) }
		if got := fmt.Sprint(since(job.StoredAt), since(job.StartedAt), since(job.EndedAt)); got != "0s 2s 5s" || job.Worker == "" {
			t.Errorf("stored, started and ended at %s, on the worker %q", got, job.Worker)
		}
		<-time.After(taskRetention)
		f.wantListed(endpoint.JobQuery{}, "b bad", "c slow")
	})
}

func TestAListSaysWhenEvictionsAffectIt(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := startTaskFlow(t, func(o *endpoint.ProducerOptions) { o.Results.MaxBytes = 2 * (queue.ResultOverhead + 100) })
		wantIncomplete := func(q endpoint.JobQuery, want bool) {
			t.Helper()
			if page, err := f.producer.ListJobs(t.Context(), q); err != nil || page.Incomplete != want {
				t.Errorf("the list for %+v is incomplete: %t, want %t; error %v", q, page.Incomplete, want, err)
			}
		}
		began := time.Now()
		for _, id := range []string{"a", "b", "c"} {
			wantIncomplete(endpoint.JobQuery{}, false)
			f.store(id)
			<-time.After(taskWindow)
		}
		if total := f.stats(t).EvictedResultsTotal; total != 1 {
			t.Errorf("%d evictions are counted, want 1", total)
		}
		for range 2 { // also after a restart
			f.wantListed(endpoint.JobQuery{}, "b", "c")
			wantIncomplete(endpoint.JobQuery{Limit: 1}, true)
			wantIncomplete(endpoint.JobQuery{State: queue.StatusConfirmed, Since: began}, true)
			wantIncomplete(endpoint.JobQuery{Since: began.Add(time.Second)}, false) // a had ended, but was evicted later
			wantIncomplete(endpoint.JobQuery{State: queue.StatusStored}, false)
			wantIncomplete(endpoint.JobQuery{State: queue.StatusDeadLettered}, false)
			f.stop()
			f.start(t)
			<-time.After(time.Second)
		}
		<-time.After(time.Until(began.Add(taskRetention + time.Second))) // a would have expired
		wantIncomplete(endpoint.JobQuery{}, false)
	})
}

func TestPendingCallbacksKeepTheTypesOfTheirJobs(t *testing.T) {
	testkit.Synctest(t, testTypesOfPendingCallbacks)
}

func testTypesOfPendingCallbacks(t *testing.T) {
	f := startTaskFlow(t, func(o *endpoint.ProducerOptions) {
		o.Config.Callbacks = true
		o.HandOver = true
	})
	refs := []queue.JobRef{
		f.store("dropped", "ce-type=bad"), f.store("replaced", "ce-type=bad"), f.store("confirmed", "ce-type=quick"),
		f.store("cancelled", "ce-type=mail", "workpulling-delay=1h"), f.store("adopted", "ce-type=slow"),
	}
	f.store("spared", "ce-type=charge", "workpulling-delay=1h")
	<-time.After(time.Second)
	f.must(f.producer.Drop(t.Context(), refs[0], "test"))
	f.replaceDeadLetter(refs[1])
	_, err := cancelPage(t, f.producer, endpoint.JobQuery{Type: "mail"}, "test")
	f.must(err)
	for range 2 {
		f.stop()
		f.start(t)
		<-time.After(taskRetention)
	}
	callbacks, _, err := f.producer.ListCallbacks(t.Context(), 0, 10)
	types := make([]string, len(refs))
	for _, c := range callbacks {
		if i := slices.Index(refs, c.JobRef); i >= 0 {
			types[i] = c.Type
		}
	}
	if diff := cmp.Diff([]string{"bad", "bad", "quick", "mail", "slow"}, types); diff != "" {
		t.Errorf("types, with the error %v (-want +got):\n%s", err, diff)
	}
	f.wantListed(endpoint.JobQuery{}, "spared charge")
}

func TestTypesAreKeysAndHaveStatistics(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := startTaskFlow(t, func(o *endpoint.ProducerOptions) {
			o.Config.KeyByType = true
			o.Config.MaxResultBytes = 0
			o.Config.MaxConcurrency = 1
		})
		f.store("a", "ce-type=slow")
		f.store("b", "ce-type=bad", "workpulling-delay=1")
		f.store("c", "ce-type=mail", "workpulling-key=acme")
		f.store("d", "ce-type="+cloudevents.DefaultType)
		<-time.After(5 * time.Second)
		f.wantListed(endpoint.JobQuery{}, "a slow slow", "b bad bad", "c mail acme", "d")
		if job, err := f.producer.ReadJob(t.Context(), 2); err != nil || protocol.KeyOf(job.Headers) != "" {
			t.Errorf("the stored headers are %v, with the error %v", job.Headers, err)
		}
		var got []string
		for _, r := range f.stats(t).Tasks.Rows {
			got = append(got, fmt.Sprintf("%s: %d+%d, ran %.0f s, waited %.0f s", r.Type, r.Confirmed, r.Failed(), r.Duration.Seconds, r.Wait.Seconds))
		}
		want := []string{"bad: 0+1, ran 0 s, waited 2 s", "mail: 1+0, ran 0 s, waited 3 s", "slow: 1+0, ran 3 s, waited 0 s", "other: 1+0, ran 0 s, waited 3 s"}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("rows (-want +got):\n%s", diff)
		}
	})
}

func TestAPlainQueueKnowsTheTypeOfADeadLetterAndRedrivesIt(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := startTaskFlow(t, func(o *endpoint.ProducerOptions) { o.Queue = queuetest.WithoutCapabilities(o.Queue) })
		refs := []queue.JobRef{f.store("typed", "ce-type=bad"), f.store("untyped")}
		pass(time.Second)
		gives(t, "types", []string{"bad", ""})(f.producer.JobTypes(t.Context(), refs))
		failsWith(t, "redriving", f.producer.Redrive(t.Context(), refs[0], "alice"), nil)
	})
}
