package endpoint

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	// failurePage and failureBytes bound the callbacks and the payloads that are in memory together.
	failurePage  = 256
	failureBytes = 4 << 20
	// heldRecheck is the time between two looks at the dead letters that may still succeed.
	heldRecheck = 250 * time.Millisecond
)

// failureJobs stores the job of a protocol.Task.OnFailure for each dead letter. The queue asks for that with
// a callback, in the write that makes the dead letter. The callback's number is the job's id, so a repeat
// after a crash stores nothing.
type failureJobs struct {
	maintenance
	*controllerState
	submit    func(context.Context, []Submission, func(*submission) error) []Answer
	onRemoved func()

	wake chan struct{}
	// asked counts the events that may have added callbacks, and done those that a whole pass has followed.
	asked, done atomic.Uint64
	// resolving counts the claims that are being written, each of which may confirm a dead letter.
	resolving atomic.Int32

	busy  chan struct{} // has one element during a pass, and guards the rest
	epoch queue.Epoch
	after int64 // the number of the last callback that was handled in that epoch
	// held are the requests up to after whose handler may still succeed.
	held []queue.Callback
}

// notify says that the queue may ask for further failure jobs.
func (f *failureJobs) notify() {
	if f.queue.HasFeatures() {
		f.asked.Add(1)
		nudge(f.wake)
	}
}

func (f *failureJobs) pending() bool { return f.done.Load() != f.asked.Load() }

func (f *failureJobs) run(ctx context.Context) {
	f.repeatOnDemand(ctx, f.wake, "storing failure jobs failed", func() error {
		err := f.catchUp(ctx, f.awaitsLateSuccess)
		if err == nil && f.pending() && len(f.wake) == 0 && sleep(ctx, f.clock, heldRecheck) {
			nudge(f.wake)
		}
		return err
	})
}

// await returns when no dead letter needs its payload for a failure job any more. It does not wait on a
// full disk, because working dead letters off is a way to make room.
func (f *failureJobs) await(ctx context.Context) error {
	if err := f.catchUp(ctx, holdNone); !isFull(err) {
		return err
	}
	return nil
}

func isFull(err error) bool {
	return errors.Is(err, queue.ErrFull) || errors.As(err, new(*QueueFullError))
}

// holdPolicy returns which of the requests that have been read must wait.
type holdPolicy func(context.Context) (holds func(queue.Callback) bool, _ error)

func holdNone(context.Context) (func(queue.Callback) bool, error) {
	return func(queue.Callback) bool { return false }, nil
}

// awaitsLateSuccess keeps a failure task from undoing the work of a handler that ends well after its timeout.
func (f *failureJobs) awaitsLateSuccess(ctx context.Context) (func(queue.Callback) bool, error) {
	var running []int64
	var resolving bool
	err := f.loop.call(ctx, func() {
		if f.live() {
			running = f.controller.MaySucceedLate(f.loop.now())
		}
		resolving = f.resolving.Load() > 0
	})
	return func(c queue.Callback) bool { return resolving || slices.Contains(running, c.StoreSeq) }, err
}

// catchUp stores the failure jobs that the queue has asked for, except those that must wait.
func (f *failureJobs) catchUp(ctx context.Context, policy holdPolicy) error {
	if !f.pending() {
		return nil
	}
	select {
	case f.busy <- struct{}{}:
		defer func() { <-f.busy }()
	case <-ctx.Done():
		return ctx.Err()
	}
	asked := f.asked.Load()
	err := f.pass(ctx, policy)
	if err == nil && len(f.held) > 0 {
		return nil
	}
	if err == nil {
		f.done.Store(asked)
	}
	if (err == nil || isFull(err)) && f.epoch == f.queue.currentEpoch() {
		f.queue.failureJobsUnchecked.Store(false)
	}
	return err
}

func (f *failureJobs) pass(ctx context.Context, policy holdPolicy) error {
	if epoch := f.queue.currentEpoch(); epoch != f.epoch {
		f.epoch, f.after, f.held = epoch, 0, nil
	}
	for {
		page, _, err := f.queue.ListCallbacks(ctx, f.after, failurePage)
		if err != nil {
			return err
		}
		if len(page) == 0 {
			return f.storeUnlessHeld(ctx, nil, policy)
		}
		last := page[len(page)-1].Number
		if err := f.storeUnlessHeld(ctx, slices.DeleteFunc(page, isForReceiver), policy); err != nil {
			return err
		}
		f.after = last
	}
}

// storeUnlessHeld handles new requests together with the held ones.
func (f *failureJobs) storeUnlessHeld(ctx context.Context, requests []queue.Callback, policy holdPolicy) error {
	if requests = slices.Concat(f.held, requests); len(requests) == 0 {
		return nil
	}
	holds, err := policy(ctx)
	if err != nil {
		return err
	}
	var held, due []queue.Callback
	for _, request := range requests {
		if holds(request) {
			held = append(held, request)
		} else {
			due = append(due, request)
		}
	}
	for len(due) > 0 {
		stored, err := f.store(ctx, due)
		if err != nil {
			return err
		}
		f.held = slices.DeleteFunc(f.held, func(c queue.Callback) bool { return c.Number <= due[stored-1].Number && !holds(c) })
		due = due[stored:]
	}
	f.held = held
	return nil
}

func isForReceiver(c queue.Callback) bool { return c.Status != queue.StatusFailureJob }

// store stores the jobs of the first requests, removes those requests, and returns how many.
func (f *failureJobs) store(ctx context.Context, requests []queue.Callback) (int, error) {
	var submissions []Submission
	var numbers []int64
	for bytes := 0; len(numbers) < len(requests) && bytes < failureBytes; {
		request := requests[len(numbers)]
		numbers = append(numbers, request.Number)
		s, ok, err := f.submissionFor(ctx, request)
		if err != nil {
			return 0, err
		}
		if ok {
			submissions = append(submissions, s)
			bytes += len(s.Job.Payload)
		}
	}
	var err error
	for _, answer := range f.submit(ctx, submissions, scheduleFailureJob) {
		if answer.Err == nil {
			answer.Receipt.Acknowledge()
		}
		err = cmp.Or(err, answer.Err)
	}
	if err != nil {
		return 0, err
	}
	defer f.onRemoved()
	return len(numbers), f.queue.RemoveCallbacks(ctx, f.epoch, numbers)
}

// submissionFor returns false if the dead letter has no payload: a late success has confirmed it, or it is damaged.
func (f *failureJobs) submissionFor(ctx context.Context, request queue.Callback) (_ Submission, ok bool, _ error) {
	details, _, err := f.queue.Inspect(ctx, request.MessageID)
	if err != nil {
		return Submission{}, false, err
	}
	jobs, err := f.queue.ReadJobs(ctx, []int64{request.StoreSeq})
	if err == nil {
		if jobs[0].MessageID == "" {
			return Submission{}, false, nil
		}
		job := failureJobOf(request, jobs[0])
		if err = job.Validate(0); err == nil {
			return Submission{Job: job, Digest: Digest(job), Submitter: details.Submitter}, true, nil
		}
	}
	if errors.As(err, new(*queue.DamagedError)) || errors.Is(err, protocol.ErrInvalid) {
		f.log.Error(err, "a dead letter gets no failure job", "messageID", request.MessageID)
		err = nil
	}
	return Submission{}, false, err
}

func failureJobOf(request queue.Callback, dead protocol.Job) protocol.Job {
	oneLine := func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}
	headers := map[string]string{
		cloudevents.TypeHeader:       request.Type,
		protocol.HeaderFailed:        dead.MessageID,
		protocol.HeaderFailureReason: strings.TrimSpace(strings.Map(oneLine, request.Reason)),
	}
	for _, name := range []string{protocol.HeaderContentType, protocol.HeaderTraceParent} {
		if value := dead.Headers[name]; value != "" {
			headers[name] = value
		}
	}
	if key := protocol.KeyOf(dead.Headers); key != "" {
		headers[protocol.HeaderKey] = key
	}
	return protocol.NewEventJob(protocol.FailureJobPrefix+strconv.FormatInt(request.Number, 10), headers, dead.Data())
}

// scheduleFailureJob puts the job first in its key, so that no dead letter blocks it.
func scheduleFailureJob(s *submission) error {
	if key := protocol.KeyOf(s.entry.Job.Headers); key != "" {
		s.schedule = &protocol.Schedule{Key: key, Place: 1}
	}
	return nil
}
