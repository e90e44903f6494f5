package cli

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	// maxAwaited is how many stored jobs may be without an outcome. It bounds memory.
	maxAwaited = 50_000
	// parallelReads is how many outcomes are read at a time. Fewer fall behind a busy producer.
	parallelReads = 32
	// storedPage is the most jobs that a producer lists at once.
	storedPage = 1000

	// Sweeps start pollRatio times as far apart as it took to find the unfinished jobs, which bounds
	// the load on the producer. While no job ends, they also slow down to one in maxIdleInterval.
	pollRatio                         = 10
	minSweepInterval, maxIdleInterval = 20 * time.Millisecond, time.Second
	maxSweepInterval                  = 30 * time.Second

	// lookUpTimeout ends the look-up of a job that turns out to be unfinished.
	lookUpTimeout = 5 * time.Second
	// waitOutageTimeout is how long waiting goes on while no producer answers, as submitting does.
	waitOutageTimeout = 2 * time.Minute
)

// outcome is how a row's job ended. With err it is not known, or the result cannot be read.
type outcome struct {
	row           int
	state, reason string
	result        client.Content
	err           error
}

// awaitedJob is a stored job whose outcome is wanted.
type awaitedJob struct {
	row      int
	id       string
	sequence int64
	ended    bool
	// succeeded is set if the job had succeeded before it was submitted again.
	succeeded bool
}

// reasonReplaced is that of a job whose id has gone to a later one, which may have other content.
const reasonReplaced = "a later job with its id has replaced it"

func (j awaitedJob) replacedBy(sequence int64) bool { return sequence > j.sequence }

func (j awaitedJob) replaced() outcome {
	return outcome{row: j.row, state: queue.StatusCancelled, reason: reasonReplaced}
}

// collector reads outcomes in the order in which the jobs end, because results and ids expire. Each
// sweep lists the flow's unfinished jobs and asks only for the others, so a thousand slow jobs cost
// one request and hold up nothing.
type collector struct {
	flow   *client.Flow
	report *submitReport
	// room has an element for each job without an outcome.
	room chan struct{}
	// unlisted is set if the caller may not list jobs, or the producer cannot.
	unlisted bool
	// nextFull is when a sweep next goes on to the last job. Until then, sweeps stop where the flow has
	// not started yet, although keys and priorities can let a later job end.
	nextFull time.Time

	mu    sync.Mutex
	added []awaitedJob
	// closed is set once no job will be added.
	closed bool
}

// waitForJobs reports the outcome of each job that is given to add. finish returns after the last
// outcome, or when ctx ends.
func waitForJobs(ctx context.Context, flow *client.Flow, report *submitReport) (add func(submittedJob), finish func()) {
	c := &collector{flow: flow, report: report, room: make(chan struct{}, maxAwaited)}
	var running sync.WaitGroup
	running.Go(func() {
		if err := c.run(ctx); err != nil {
			report.stop(err)
		}
	})
	add = func(job submittedJob) {
		select {
		case c.room <- struct{}{}:
			c.mu.Lock()
			defer c.mu.Unlock()
			c.added = append(c.added, awaitedJob{row: job.row, id: job.ID, sequence: job.sequence, succeeded: job.State == queue.StatusConfirmed})
		case <-ctx.Done():
		}
	}
	return add, func() {
		c.mu.Lock()
		c.closed = true
		c.mu.Unlock()
		running.Wait()
	}
}

func (c *collector) run(ctx context.Context) error {
	var jobs []awaitedJob
	lastAnswer, lastChange, outage := time.Now(), time.Now(), false
	for {
		c.mu.Lock()
		jobs, c.added = append(jobs, c.added...), nil
		closed := c.closed
		c.mu.Unlock()

		start, before := time.Now(), len(jobs)
		polling, err := c.sweep(ctx, jobs)
		jobs = slices.DeleteFunc(jobs, func(job awaitedJob) bool { return job.ended })
		if len(jobs) < before || before == 0 {
			lastAnswer, lastChange = time.Now(), time.Now()
		}
		interval := max(minSweepInterval, min(time.Since(lastChange)/4, maxIdleInterval), min(pollRatio*polling, maxSweepInterval))
		switch {
		case closed && len(jobs) == 0:
			return nil
		case err == nil:
			if outage {
				c.report.locked(func() { c.report.waitsFor = "" })
			}
			lastAnswer, outage = time.Now(), false
		case errors.Is(err, client.ErrUnavailable) && time.Since(lastAnswer) < waitOutageTimeout:
			c.report.waiting(err)
			start, interval, outage = time.Now(), maxIdleInterval, true
		default:
			return err
		}
		if !backoff.Sleep(ctx, interval-time.Since(start)) {
			return context.Cause(ctx)
		}
	}
}

// sweep reports and marks the jobs that have ended. It returns the time that it spent on unfinished
// jobs up to where the flow has not started yet.
func (c *collector) sweep(ctx context.Context, jobs []awaitedJob) (polling time.Duration, err error) {
	slices.SortFunc(jobs, func(a, b awaitedJob) int { return cmp.Compare(a.sequence, b.sequence) })
	jobs, polling, err = c.sweepToBacklog(ctx, jobs)
	if err != nil || len(jobs) == 0 || time.Now().Before(c.nextFull) {
		return polling, err
	}
	var total time.Duration
	for err == nil && len(jobs) > 0 {
		var spent time.Duration
		jobs, spent, err = c.sweepToBacklog(ctx, jobs)
		total += spent
	}
	c.nextFull = time.Now().Add(min(pollRatio*total, maxSweepInterval))
	return polling, err
}

// sweepToBacklog stops after a page whose last job has failed no attempt, and returns the rest.
func (c *collector) sweepToBacklog(ctx context.Context, jobs []awaitedJob) (rest []awaitedJob, polling time.Duration, err error) {
	for len(jobs) > 0 {
		start := time.Now()
		stored, covered, err := c.list(ctx, jobs)
		if err != nil {
			return nil, polling, err
		}
		polling += time.Since(start)
		wasted, err := c.collect(ctx, jobs[:covered], stored)
		polling += wasted
		atBacklog := c.unlisted && !jobs[covered-1].ended
		if len(stored) > 0 {
			atBacklog = stored[len(stored)-1].Attempts == 0
		}
		jobs = jobs[covered:]
		if err != nil || atBacklog {
			return jobs, polling, err
		}
	}
	return nil, polling, nil
}

// list returns a page of the flow's unfinished jobs, and how many of jobs it covers. Without a list,
// the page is empty, so that each job is asked for.
func (c *collector) list(ctx context.Context, jobs []awaitedJob) (stored []client.Job, covered int, err error) {
	limit := min(len(jobs), storedPage)
	if c.unlisted {
		return nil, limit, nil
	}
	page, err := c.flow.Jobs(ctx, client.JobFilter{State: queue.StatusStored}, jobs[0].sequence-1, limit)
	if errors.Is(err, client.ErrForbidden) {
		c.unlisted = true
		return nil, limit, nil
	}
	covered = slices.IndexFunc(jobs, func(job awaitedJob) bool { return page.Next != 0 && job.sequence > page.Next })
	if covered < 0 {
		covered = len(jobs)
	}
	return page.Items, covered, err
}

// collect reads the outcomes of the jobs that are not among stored. It returns the share of its time
// that went to jobs that had none yet.
func (c *collector) collect(ctx context.Context, jobs []awaitedJob, stored []client.Job) (wasted time.Duration, err error) {
	// Ids are compared, because a queue that was restored gives its sequences to other jobs.
	listed := make(map[string]*client.Job, len(stored))
	for i := range stored {
		listed[stored[i].ID] = &stored[i]
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelReads)
	var wastedTotal atomic.Int64
	for i := range jobs {
		job := &jobs[i]
		if found := listed[job.id]; found != nil && job.replacedBy(found.Sequence) {
			c.end(job, job.replaced())
			continue
		} else if found != nil {
			if found.DelayReason != "" {
				c.report.delayed(job.row, found.DelayReason)
			}
			if found.Attempts > 0 {
				c.report.retries(job.row, found.LastFailure.Reason)
			}
			continue
		}
		group.Go(func() error {
			start := time.Now()
			o := c.read(ctx, *job)
			switch {
			case o.err != nil && ctx.Err() != nil, errors.Is(o.err, client.ErrUnavailable):
				return o.err
			case o.state == queue.StatusStored:
				wastedTotal.Add(int64(time.Since(start)))
			default:
				c.end(job, o)
			}
			return nil
		})
	}
	err = group.Wait()
	return time.Duration(wastedTotal.Load() / parallelReads), err
}

func (c *collector) end(job *awaitedJob, o outcome) {
	job.ended = true
	c.report.ended(o)
	<-c.room
}

// read returns a job's outcome, whose state is stored if there is none yet. It asks for the result
// first, because that is one request for a success.
func (c *collector) read(ctx context.Context, job awaitedJob) outcome {
	o := outcome{row: job.row}
	o.result, o.err = c.flow.Result(ctx, job.id)
	refusal, _ := errors.AsType[*client.Error](o.err)
	switch {
	case job.replacedBy(o.result.Sequence):
		return job.replaced()
	case o.err == nil:
		o.state = queue.StatusConfirmed
		return o
	case refusal == nil || errors.Is(refusal, client.ErrUnavailable):
		return o
	case refusal.Problem == "not-finished":
		return outcome{state: queue.StatusStored}
	case job.succeeded: // only its batch may remember it
		o.state = queue.StatusConfirmed
		if refusal.Problem == "not-found" {
			refusal.Message = "the job succeeded earlier, but its result is no longer stored; spec.results says how long results are kept"
		}
		return o
	}
	// Wait returns at once for a job that has ended. Job would also try the admin role for each failed
	// one, which the API server may deny.
	describe := c.flow.Wait
	if c.unlisted {
		describe = c.flow.Job
	}
	lookUp, cancel := context.WithTimeout(ctx, lookUpTimeout)
	defer cancel()
	found, err := describe(lookUp, job.id)
	switch {
	case job.replacedBy(found.Sequence):
		return job.replaced()
	case err != nil && lookUp.Err() != nil, found.State == queue.StatusStored:
		return outcome{state: queue.StatusStored}
	case err != nil || found.State != queue.StatusConfirmed:
		o.err = err
	case errors.Is(refusal, client.ErrConflict): // it was redriven, and has succeeded since
		return outcome{state: queue.StatusStored}
	}
	o.state, o.reason = found.State, found.Reason
	return o
}
