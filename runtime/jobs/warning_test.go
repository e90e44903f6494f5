package jobs

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/runtime/redact"
	"github.com/workpulling/workpulling/runtime/transport"
)

var noon = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)

func afterNoon(seconds int) time.Time { return noon.Add(time.Duration(seconds) * time.Second) }

// tried returns an attempt that ended some seconds after noon.
func tried(number int, outcome protocol.Outcome, seconds int) queue.Attempt {
	return queue.Attempt{Number: number, Outcome: outcome, StartedAt: afterNoon(seconds), Reason: "bad\n\x1b[2J\u202erow"}
}

func TestOnlyAJobThatKeepsFailingHasAWarning(t *testing.T) {
	const failed, stored = protocol.Nacked, queue.StatusStored
	type history = []queue.Attempt
	for name, c := range map[string]struct {
		status   string
		attempts int
		history  history
		warns    bool
	}{
		"slow":                {stored, 0, nil, false},
		"failed once":         {stored, 1, history{tried(1, failed, 0)}, false},
		"failed in a burst":   {stored, 2, history{tried(1, failed, 0), tried(2, failed, 1)}, false},
		"failed for a while":  {stored, 2, history{tried(1, failed, 0), tried(2, failed, 5)}, true},
		"failed in a pause":   {stored, 0, history{tried(1, failed, 0), tried(1, failed, 5)}, true},
		"timed out":           {stored, 2, history{tried(1, protocol.Abandoned, 0), tried(2, protocol.Abandoned, 60)}, true},
		"no back-off":         {stored, 0, slices.Repeat(history{tried(1, failed, 0)}, queue.MaxHistory), true},
		"delayed often":       {stored, 0, history{tried(1, protocol.Delayed, 0), tried(1, protocol.Delayed, 60)}, false},
		"delayed since":       {stored, 2, history{tried(1, failed, 0), tried(2, failed, 5), tried(3, protocol.Delayed, 9)}, false},
		"redriven":            {stored, 0, history{tried(1, failed, 0), tried(2, failed, 5)}, false},
		"once since redriven": {stored, 1, history{tried(1, failed, 0), tried(2, failed, 5), tried(1, failed, 60)}, false},
		"ended":               {queue.StatusDeadLettered, 2, history{tried(1, failed, 0), tried(2, failed, 5)}, false},
	} {
		job := queue.JobDetails{History: c.history}
		job.MessageID, job.Status, job.Attempts = "a", c.status, c.attempts
		job.Submitter = "ann"
		got := serviceFor(t, producerWith(t), "ann", transport.VerbCreate).Warning(t.Context(), job)
		if c.warns != (got != "") || c.warns && !strings.Contains(got, `"bad\n\x1b[2J\u202erow". `+failingRemedy) {
			t.Errorf("%s: got the warning %q, want one: %v", name, got, c.warns)
		}
	}
}

// storedJob has failed once, some seconds after noon, unless those are untried.
type storedJob struct {
	id, submitter string
	failedAt      int
}

const untried = -1

func producerWith(t *testing.T, jobs ...storedJob) *endpoint.Producer {
	t.Helper()
	var stores, failures queue.Batch
	for i, job := range jobs {
		ref := queue.JobRef{MessageID: job.id, StoreSeq: int64(i + 1)}
		stores.Stores = append(stores.Stores, queue.StoreRequest{Job: protocol.Job{MessageID: job.id, Payload: []byte("x")}, Submitter: job.submitter})
		failures.Accepts = append(failures.Accepts, ref)
		if job.failedAt != untried {
			failures.History = append(failures.History, queue.JobAttempt{JobRef: ref, Attempt: tried(1, protocol.Nacked, job.failedAt)})
		}
	}
	return producerAfter(t, stores, failures)
}

// producerAfter returns a running producer whose queue has taken the writes.
func producerAfter(t *testing.T, writes ...queue.Batch) *endpoint.Producer {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	q, err := memory.New(memory.Options{DeduplicationWindow: time.Hour})
	must(err)
	_, epoch, err := q.Load(t.Context(), "", func(queue.Row) error { return nil })
	must(err)
	for _, write := range writes {
		_, err := q.Apply(t.Context(), epoch, write)
		must(err)
	}
	producer := endpoint.NewProducer(endpoint.ProducerOptions{Config: delivery.DefaultControllerConfig(), Queue: q, Owner: "test", Log: logr.Discard()})
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	var running sync.WaitGroup
	running.Go(func() { _ = producer.Run(ctx) })
	t.Cleanup(func() { cancel(); running.Wait() })
	_, err = producer.ListJobs(ctx, endpoint.JobQuery{State: queue.StatusStored}) // it waits for the load
	must(err)
	return producer
}

// serviceFor returns the service of a caller who has only one verb.
func serviceFor(t *testing.T, producer *endpoint.Producer, account, granted string) Service {
	t.Helper()
	caller, err := Rights{granted}.Admit(t.Context(), func(_ context.Context, verb string) (transport.Submitter, error) {
		if verb != granted {
			return transport.Submitter{}, &transport.Refusal{Label: transport.LabelForbidden}
		}
		return transport.Submitter{Subject: account}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return Service{Producer: producer, Caller: caller}
}

func TestAJobThatWaitsForItsRetryWarnsIfItsSubmittersJobsKeepFailing(t *testing.T) {
	failed, again, late := storedJob{"a", "ann", 0}, storedJob{"b", "ann", 0}, storedJob{"c", "ann", 5}
	for name, c := range map[string]struct {
		jobs         []storedJob
		caller, verb string
		warns        bool
	}{
		"the owner":              {[]storedJob{failed, again, late}, "ann", transport.VerbCreate, true},
		"a viewer":               {[]storedJob{failed, again, late}, "bob", transport.VerbBrowse, true},
		"the newest job":         {[]storedJob{again, late, failed}, "ann", transport.VerbCreate, true},
		"another submitter":      {[]storedJob{failed, again, late}, "bob", transport.VerbGet, false},
		"another account's jobs": {[]storedJob{failed, again, {"c", "bob", 5}}, "ann", transport.VerbCreate, false},
		"two jobs failed once":   {[]storedJob{failed, {"b", "ann", untried}, late}, "ann", transport.VerbCreate, false},
		"one crash of many jobs": {[]storedJob{failed, again, {"c", "ann", 0}}, "ann", transport.VerbCreate, false},
		"the job has not failed": {[]storedJob{{"a", "ann", untried}, again, late, {"d", "ann", 9}}, "ann", transport.VerbCreate, false},
	} {
		t.Run(name, func(t *testing.T) {
			producer := producerWith(t, c.jobs...)
			job, err := producer.Inspect(t.Context(), "a")
			got := serviceFor(t, producer, c.caller, c.verb).Warning(t.Context(), job.JobDetails)
			if err != nil || c.warns != strings.HasPrefix(got, `Job "a" waits for a retry`) {
				t.Errorf("got the warning %q and the error %v, want a warning: %v", got, err, c.warns)
			}
		})
	}
}

func TestABatchWarnsOnlyOfItsOwnersJobsAndOnlyThoseWhoMayKnowThem(t *testing.T) {
	producer := producerWith(t, storedJob{"ann", "ann", 0}, storedJob{"bob", "bob", 0}, storedJob{"untried", "ann", untried})
	failures := func(count int64, seconds int, job string) batches.Failures {
		return batches.Failures{Count: count, First: noon, Last: afterNoon(seconds), Job: job}
	}
	for name, c := range map[string]struct {
		failures     batches.Failures
		caller, verb string
		warns        bool
	}{
		"the owner":              {failures(3, 5, "ann"), "ann", transport.VerbCreate, true},
		"a viewer":               {failures(3, 5, "ann"), "bob", transport.VerbBrowse, true},
		"another submitter":      {failures(3, 5, "ann"), "bob", transport.VerbGet, false},
		"another account's job":  {failures(3, 5, "bob"), "ann", transport.VerbBrowse, false},
		"two jobs failed once":   {failures(2, 3600, "ann"), "ann", transport.VerbCreate, false},
		"one crash of many jobs": {failures(30, 0, "ann"), "ann", transport.VerbCreate, false},
		"the job was corrected":  {failures(3, 5, "untried"), "ann", transport.VerbCreate, false},
		"the job is gone":        {failures(3, 5, "gone"), "ann", transport.VerbCreate, false},
		"no job was retried":     {failures(3, 5, ""), "ann", transport.VerbCreate, false},
	} {
		service := serviceFor(t, producer, c.caller, c.verb)
		got := service.batchWarning(t.Context(), &batches.Batch{Owner: "ann", Name: "may", Failures: c.failures})
		reason := `bad\n\x1b[2J\u202erow`
		if c.caller != "ann" {
			reason = redact.Notice
		}
		if c.warns != (got != "") || c.warns && !strings.Contains(got, `job "ann" with "`+reason+`". `+failingRemedy) {
			t.Errorf("%s: got the warning %q, want one: %v", name, got, c.warns)
		}
	}
}
