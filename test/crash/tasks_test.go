//go:build crash

package crash

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/test/prober"
)

const accounts, jobsPerBooking = 4, 4

// TestLimitedTasksSurviveKills checks that the jobs of an account do not overlap, and that each dead letter
// gets one failure job and its callback, also if it is dropped at once. A redrive cancels that of the earlier death.
func TestLimitedTasksSurviveKills(t *testing.T) { killUnderTasks(t, (*batchLedger).runBookings) }

// booking is some jobs of one account. The app rejects the last.
type booking struct {
	account int
	jobs    [jobsPerBooking]prober.Job
	// least and most bound how often the last job became a dead letter. They differ if a redrive got no answer.
	least, most int
}

func (b *booking) rejected() prober.Job { return b.jobs[jobsPerBooking-1] }

func (b *booking) mayBeOfLastDeath(failureJob string) bool {
	for death := b.least; death <= b.most; death++ {
		if failureJob == protocol.FailureJobID(protocol.FailedSequence(failureJob), death) {
			return true
		}
	}
	return false
}

func (l *batchLedger) runBookings(ctx context.Context, t *testing.T, chaos *Chaos, weights Weights) {
	t.Helper()
	l.load = chaos.Bed.Load(0)
	ctx, cancel := context.WithTimeout(ctx, *length+settleLimit)
	defer cancel()
	var number atomic.Int64
	bookings := callUnderFaults(ctx, t, chaos, weights, func() (*booking, error) { return l.book(ctx, int(number.Add(1))) })
	for _, b := range bookings {
		if err := l.awaitDeadLetterCallback(ctx, b.rejected()); err != nil {
			t.Error(err)
		}
	}
	if err := chaos.Bed.replaceActive(ctx); err != nil { // the load must not store a failure job again
		t.Fatal(err)
	}
	runs := chaos.Bed.finalRuns(ctx, t)
	checkAccounts(t, bookings, runs)
	checkFailureJobs(t, bookings, runs)
	l.calledBack.Range(func(key, _ any) bool {
		c, ok := key.(jobCallback)
		superseded := protocol.IsFailureJob(c.ID) && c.State == queue.StatusCancelled
		if ok && c.State != queue.StatusConfirmed && c.State != queue.StatusDeadLettered && !superseded {
			t.Errorf("the receiver got %+v", c)
		}
		return true
	})
}

// book submits a booking, and then leaves, drops or redrives its dead letter.
func (l *batchLedger) book(ctx context.Context, number int) (*booking, error) {
	b := &booking{account: number % accounts, least: 1, most: 1}
	for i := range b.jobs {
		id := fmt.Sprintf("booking%d-%d", number, i)
		job := prober.Job{EventID: id, Payload: fmt.Appendf(nil, `{"id":%q,"account":%d}`, id, b.account)}
		if i == jobsPerBooking-1 {
			job = job.Rejected()
		}
		b.jobs[i] = job
		header := eventHeader(job, prober.LimitedTask.Name)
		if number%5 < 2 {
			header.Set("Workpulling-Key", fmt.Sprint("booking", number))
		}
		if err := repeat(ctx, func() error { return l.ask(ctx, http.MethodPost, "jobs", header, job.Payload, nil) }); err != nil {
			return nil, err
		}
	}
	request := func(method, action string) error {
		var letter storedJob
		if err := l.ask(ctx, http.MethodGet, pathOf(b.rejected()), nil, nil, &letter); err != nil {
			return err
		}
		if method == http.MethodPost {
			b.most++
		}
		return l.ask(ctx, method, fmt.Sprint("dead-letters/", letter.Sequence, action), nil, nil, nil)
	}
	onDeadLetter := func(do func() error) error { return l.change(ctx, b.rejected(), queue.StatusDeadLettered, do) }
	switch number % 3 {
	case 0:
		return b, onDeadLetter(func() error { return request(http.MethodDelete, "") })
	case 1:
		b.least++
		if err := onDeadLetter(func() error { return request(http.MethodPost, "/redrive") }); err != nil {
			return nil, err
		}
	}
	return b, onDeadLetter(func() error { return nil })
}

func (l *batchLedger) awaitDeadLetterCallback(ctx context.Context, job prober.Job) error {
	return repeat(ctx, func() error {
		if _, ok := l.calledBack.Load(jobCallback{ID: job.MessageID(), State: queue.StatusDeadLettered}); !ok {
			return fmt.Errorf("%w: no callback for the dead letter %s", errTryAgain, job.EventID)
		}
		return nil
	})
}

func checkAccounts(t *testing.T, bookings []*booking, all []countedRun) {
	t.Helper()
	isFailureJob := func(r countedRun) bool { return r.Failed != "" }
	runs := slices.DeleteFunc(slices.Clone(all), isFailureJob)
	for account := range accounts {
		payloads := map[string]bool{}
		for _, b := range bookings {
			for _, job := range b.jobs {
				if b.account == account {
					payloads[job.SHA256()] = true
				}
			}
		}
		own := runsOf(runs, payloads)
		if len(own) < len(payloads) {
			t.Errorf("account %d has %d runs of %d jobs", account, len(own), len(payloads))
		}
		if err := checkApart(own); err != nil {
			t.Errorf("account %d: %v", account, err)
		}
	}
	if checkApart(runs) == nil {
		t.Error("no jobs of different accounts ran at once")
	}
}

func checkFailureJobs(t *testing.T, bookings []*booking, runs []countedRun) {
	t.Helper()
	type letter struct{ id, payload string }
	failureJobs := map[letter][]string{}
	for _, run := range runs {
		if key := (letter{run.Failed, run.SHA256}); run.Failed != "" && !slices.Contains(failureJobs[key], run.id) {
			failureJobs[key] = append(failureJobs[key], run.id)
		}
	}
	var total, uncertain int
	for _, b := range bookings {
		key := letter{b.rejected().MessageID(), b.rejected().SHA256()}
		ids := failureJobs[key]
		if !slices.ContainsFunc(ids, b.mayBeOfLastDeath) || len(ids) > b.most {
			t.Errorf("%s has the failure jobs %q after %d to %d deaths", key.id, ids, b.least, b.most)
		}
		delete(failureJobs, key)
		total += len(ids)
		uncertain += b.most - b.least
	}
	if len(failureJobs) > 0 {
		t.Errorf("failure jobs for another id or payload than a dead letter's: %v", failureJobs)
	}
	t.Logf("seed %d: %d bookings, %d runs, %d failure jobs, %d repeated redrives", *seed, len(bookings), len(runs), total, uncertain)
}
