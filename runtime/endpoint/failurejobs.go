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
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	// failurePage and failureBytes bound the callbacks and the payloads that are in memory together.
	failurePage  = 256
	failureBytes = 4 << 20
	// heldRecheck is the time between two looks at the dead letters that may still succeed.
	heldRecheck = 250 * time.Millisecond
	// roomChecks is how often a drop looks for room for its failure job, with that time in between.
	roomChecks = 8
)

// ErrFailureJobOwed refuses to remove a dead letter whose failure job has found no room in the queue.
var ErrFailureJobOwed = errors.New("the queue is full, and this dead letter stays until its failure job is stored")

// failureJobs stores the job of a protocol.Task.OnFailure for each dead letter. The queue asks for that with
// a callback, in the write that makes the dead letter. The job's id is that of the death, so a repeat
// after a crash stores nothing.
type failureJobs struct {
	maintenance
	*controllerState
	submit    func(context.Context, []Submission, func(*submission) error) []Answer
	drop      func(ctx context.Context, ref queue.JobRef, audit string) error
	onRemoved func()

	wake chan struct{}
	// asked counts the events that may have added callbacks, and done those that a whole pass has followed.
	asked, done atomic.Uint64
	// resolving counts the claims that are being written, each of which may confirm a dead letter.
	resolving atomic.Int32
	owed      owedJobs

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
		err := f.catchUp(ctx, 0)
		if err == nil && f.pending() && len(f.wake) == 0 && sleep(ctx, f.clock, heldRecheck) {
			nudge(f.wake)
		}
		return err
	})
}

// await returns when a dead letter needs its payload for no failure job any more. On a full queue, it waits for
// the room that other failure jobs leave when they end, and then returns ErrFailureJobOwed.
func (f *failureJobs) await(ctx context.Context, seq int64) error {
	for range roomChecks {
		err := f.catchUp(ctx, seq)
		if !isFull(err) {
			return err
		}
		if !f.owed.has(seq) {
			return nil
		}
		if !sleep(ctx, f.clock, heldRecheck) {
			break
		}
	}
	return ErrFailureJobOwed
}

// awaitPass returns when no failure job is being stored that was decided on before the call.
func (f *failureJobs) awaitPass(ctx context.Context) error {
	select {
	case f.busy <- struct{}{}:
		<-f.busy
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func isFull(err error) bool {
	return errors.Is(err, queue.ErrFull) || errors.As(err, new(*QueueFullError))
}

// awaitsLateSuccess returns which of the requests that have been read must wait. That keeps a failure task
// from undoing the work of a handler that ends well after its timeout.
func (f *failureJobs) awaitsLateSuccess(ctx context.Context) (func(queue.Callback) bool, error) {
	var running []int64
	var unsure bool
	err := f.loop.call(ctx, func() {
		unsure = f.resolving.Load() > 0
		if f.live() {
			running = f.controller.MaySucceedLate(f.loop.now())
			unsure = unsure || f.controller.AwaitsWorkers()
		}
	})
	return func(c queue.Callback) bool { return unsure || slices.Contains(running, c.StoreSeq) }, err
}

// catchUp stores the failure jobs that the queue has asked for, except those that must wait. That of the
// sequence urgent, which may be 0, gets a delay instead.
func (f *failureJobs) catchUp(ctx context.Context, urgent int64) error {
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
	err := f.pass(ctx, urgent)
	if err == nil {
		f.owed.clear()
	} else if isFull(err) {
		err = cmp.Or(f.owed.addPending(ctx, f.queue), err)
	}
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

func (f *failureJobs) pass(ctx context.Context, urgent int64) error {
	if epoch := f.queue.currentEpoch(); epoch != f.epoch {
		f.epoch, f.after, f.held = epoch, 0, nil
		f.owed.clear()
	}
	for {
		page, _, err := f.queue.ListCallbacks(ctx, f.after, failurePage)
		if err != nil {
			return err
		}
		if len(page) == 0 {
			return f.storeUnlessHeld(ctx, nil, urgent)
		}
		last := page[len(page)-1].Number
		if err := f.storeUnlessHeld(ctx, slices.DeleteFunc(page, isForReceiver), urgent); err != nil {
			return err
		}
		f.after = last
	}
}

// storeUnlessHeld handles new requests together with the held ones.
func (f *failureJobs) storeUnlessHeld(ctx context.Context, requests []queue.Callback, urgent int64) error {
	if requests = slices.Concat(f.held, requests); len(requests) == 0 {
		return nil
	}
	mayStillSucceed, err := f.awaitsLateSuccess(ctx)
	if err != nil {
		return err
	}
	holds := func(c queue.Callback) bool { return mayStillSucceed(c) && c.StoreSeq != urgent }
	var held, due []queue.Callback
	for _, request := range requests {
		if holds(request) {
			held = append(held, request)
		} else {
			due = append(due, request)
		}
	}
	for len(due) > 0 {
		stored, err := f.store(ctx, due, mayStillSucceed)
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

// store handles the first requests, removes those that are done, and returns how many it has handled.
func (f *failureJobs) store(ctx context.Context, requests []queue.Callback, delayed func(queue.Callback) bool) (handled int, err error) {
	if f.owed.count() > 0 { // a full queue refuses a whole write, although one job may fit
		requests = requests[:1]
	}
	var done, submitted []queue.Callback
	var submissions []Submission
	for bytes := 0; handled < len(requests) && bytes < failureBytes; handled++ {
		request := requests[handled]
		s, err := f.prepare(ctx, request)
		switch {
		case err != nil:
			return 0, err
		case s.Schedule == nil:
			done = append(done, request)
		default:
			if delayed(request) {
				s.Schedule.NotBefore = f.clock.Now().Add(delivery.MaxHangGrace)
			}
			submitted = append(submitted, request)
			submissions = append(submissions, s)
			bytes += len(s.Job.Payload)
		}
	}
	setSchedule := func(s *submission) error {
		if !s.entry.Schedule.IsZero() {
			s.schedule = s.entry.Schedule
		}
		return nil
	}
	for i, answer := range f.submit(ctx, submissions, setSchedule) {
		if answer.Err == nil {
			answer.Receipt.Acknowledge()
			done = append(done, submitted[i])
		}
		err = cmp.Or(err, answer.Err)
	}
	return handled, cmp.Or(f.remove(ctx, done), err)
}

func (f *failureJobs) remove(ctx context.Context, requests []queue.Callback) error {
	if len(requests) == 0 {
		return nil
	}
	numbers := make([]int64, len(requests))
	for i, request := range requests {
		numbers[i] = request.Number
		f.owed.remove(request.StoreSeq)
	}
	defer f.onRemoved()
	return f.queue.RemoveCallbacks(ctx, f.epoch, numbers)
}

// prepare is submissionFor, except that it drops a failure job which has died after its job's erasure.
func (f *failureJobs) prepare(ctx context.Context, request queue.Callback) (Submission, error) {
	if !protocol.IsFailureJob(request.MessageID) {
		return f.submissionFor(ctx, request)
	}
	err := f.drop(ctx, request.JobRef, "by the producer: its job was dropped or erased")
	if errors.Is(err, ErrNotFound) {
		err = nil
	}
	return Submission{}, err
}

// submissionFor returns no schedule if the job is no dead letter any more, or is damaged. If it has died
// again since the request, the failure job is that of its latest death.
func (f *failureJobs) submissionFor(ctx context.Context, request queue.Callback) (Submission, error) {
	letter, _, err := f.queue.Inspect(ctx, request.MessageID)
	if err != nil || letter.JobRef != request.JobRef || letter.Status != queue.StatusDeadLettered {
		return Submission{}, err
	}
	jobs, err := f.queue.ReadJobs(ctx, []int64{request.StoreSeq})
	if err == nil {
		if jobs[0].MessageID == "" {
			return Submission{}, nil
		}
		job := failureJobOf(request, letter.JobInfo, jobs[0])
		if err = job.Validate(0); err == nil {
			return Submission{Job: job, Digest: Digest(job), Submitter: letter.Submitter, Schedule: failureScheduleOf(job, letter.JobInfo)}, nil
		}
	}
	if errors.As(err, new(*queue.DamagedError)) || errors.Is(err, protocol.ErrInvalid) {
		f.log.Error(err, "a dead letter gets no failure job", "messageID", request.MessageID)
		err = nil
	}
	return Submission{}, err
}

func failureJobOf(request queue.Callback, letter queue.JobInfo, dead protocol.Job) protocol.Job {
	oneLine := func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}
	headers := map[string]string{
		cloudevents.TypeHeader:       request.Type,
		protocol.HeaderFailed:        dead.MessageID,
		protocol.HeaderFailureReason: strings.TrimSpace(strings.Map(oneLine, protocol.HandlersOwnText(letter.Reason))),
	}
	for _, name := range []string{protocol.HeaderContentType, protocol.HeaderTraceParent} {
		if value := dead.Headers[name]; value != "" {
			headers[name] = value
		}
	}
	key := protocol.KeyOf(dead.Headers)
	if s := letter.Schedule; s.KeyInherited && s.Key != letter.Type { // from its batch, and not the flow's default
		key = s.Key
	}
	if key != "" {
		headers[protocol.HeaderKey] = key
	}
	id := protocol.FailureJobID(letter.StoreSeq, letter.Deaths)
	if !mayHaveFailureJobs(letter) { // the request is older than format 7, and its job may be stored already
		id = protocol.FailureJobPrefix + strconv.FormatInt(request.Number, 10)
	}
	return protocol.NewEventJob(id, headers, dead.Data())
}

// failureScheduleOf puts the job first in its key, so that no dead letter blocks it.
func failureScheduleOf(job protocol.Job, letter queue.JobInfo) *protocol.Schedule {
	schedule := &protocol.Schedule{Key: protocol.KeyOf(job.Headers), Priority: letter.Schedule.Priority}
	if schedule.Key != "" {
		schedule.Place = 1
	}
	if mayHaveFailureJobs(letter) {
		schedule.Unique = letter.Schedule.Unique
	}
	return schedule
}
