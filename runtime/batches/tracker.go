package batches

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Options configure a Tracker. All are required.
type Options struct {
	Queue queue.FeatureQueue
	// Epoch returns that of the newest load, or 0 before the first.
	Epoch func() queue.Epoch
	// Storing reports whether a submission with one of the ids may still be written.
	Storing func(ctx context.Context, ids []string) (bool, error)
	// OnCallbacks is called after each write that may have added callbacks.
	OnCallbacks func()
	// RunNow releases a held job.
	RunNow func(ctx context.Context, ref queue.JobRef, audit string) error
	// Cancel cancels those of the jobs that have not ended, and returns when that is durable.
	Cancel func(ctx context.Context, refs []queue.JobRef, audit string) error
	// Window returns how long the queue remembers a finished job now.
	Window func() time.Duration
	// SweepEvery is how often old batches are removed.
	SweepEvery time.Duration
	Clock      clock.Clock
	Log        logr.Logger
}

const (
	// stepJobs is about how many jobs one transaction deals with.
	stepJobs = 2048
	// refreshDelay lets one write cover many outcomes.
	refreshDelay = 200 * time.Millisecond
	maxRetry     = 10 * time.Second
)

var (
	errNotLoaded = errors.New("the queue is not loaded")
	errStopped   = errors.New("the producer has stopped")
)

// Tracker keeps the batches of one flow. It is safe for concurrent use.
type Tracker struct {
	options   Options
	callbacks atomic.Bool
	// watched is the highest sequence of a member. Later jobs cost the tracker nothing.
	watched atomic.Int64
	// watchedEpoch is the load since which watched covers all stored batches.
	watchedEpoch atomic.Uint64
	// unchecked is set until the first check of all batches has ended.
	unchecked atomic.Bool
	// removing is the number of a batch that is hidden, because its records are being deleted.
	removing atomic.Int64
	// releasing is set while final steps are being checked.
	releasing atomic.Bool

	requests chan *request
	removals chan *request // share no transaction, because a full queue takes only deletions
	changed  chan struct{} // holds a token while there are changes
	checkDue chan struct{} // holds a token while all batches need a check
	stepsDue chan struct{} // holds a token while there are stepsToCheck
	stopsDue chan struct{} // holds a token while there are stops
	stopped  chan struct{}

	// loadedEpoch is the load whose stored intents, links, parents and stops are in memory.
	loadedEpoch atomic.Uint64
	// announced counts the records of intents. It belongs to Run.
	announced uint64

	mu      sync.Mutex
	changes map[string]change
	intents map[string]*Intent // by their first key
	// held says, by their numbers, when batches close again by themselves. Only Run changes it.
	held    map[int64]time.Time
	largest []Batch
	// links says when the linked batches were created, by their ids. The time is zero if the batch is gone.
	links map[string]time.Time
	// unsealed has the ids of the linked batches whose final step is announced, and not stored.
	unsealed map[string]bool
	// stepsToCheck and heldSteps have final steps by the ids of their batches.
	stepsToCheck map[string]bool
	heldSteps    map[string]HeldStep
	// incomplete has the ids of the linked batches that lack their step.
	incomplete map[string]bool
	parents    parentIndex
	// stops has the orders that are not carried out yet, by the ids of their batches. stopRound is closed after each try.
	stops     map[string]*stop
	stopRound chan struct{}
	// damaged has the keys of the records that await their repair.
	damaged map[string]bool
	// resolving is set while abandoned intents are left, unless the last step has failed.
	resolving bool
	// writing is set while changes are on their way to the queue.
	writing bool
}

// request is an update that waits for its transaction.
type request struct {
	jobs  int
	do    func(*transaction) *Batch
	batch *Batch
	done  chan error
}

// New returns a tracker that does nothing until Run.
func New(options Options) *Tracker {
	return &Tracker{
		options: options, requests: make(chan *request), removals: make(chan *request), changes: map[string]change{},
		intents: map[string]*Intent{}, held: map[int64]time.Time{}, links: map[string]time.Time{},
		changed: make(chan struct{}, 1), checkDue: make(chan struct{}, 1), stopped: make(chan struct{}),
		stepsDue: make(chan struct{}, 1), stepsToCheck: map[string]bool{}, heldSteps: map[string]HeldStep{},
		incomplete: map[string]bool{}, unsealed: map[string]bool{}, parents: parentIndex{},
		stops: map[string]*stop{}, stopsDue: make(chan struct{}, 1), stopRound: make(chan struct{}),
		damaged: map[string]bool{},
	}
}

// SetCallbacks says whether a batch that completes adds a callback.
func (t *Tracker) SetCallbacks(enabled bool) { t.callbacks.Store(enabled) }

// Run works until ctx ends. It must outlast the submissions and the writes of the producer.
func (t *Tracker) Run(ctx context.Context) {
	var background sync.WaitGroup
	defer background.Wait()
	defer close(t.stopped)
	background.Go(func() { t.maintain(ctx) })
	background.Go(func() { t.whenever(ctx, t.stepsDue, t.checkSteps, "The final step of a batch could not be checked") })
	background.Go(func() {
		t.whenever(ctx, t.stopsDue, t.stopBatches, "The batch of a cancelled job could not be cancelled")
	})
	var due, holdsDue <-chan time.Time
	retry := backoff.Exponential{Initial: refreshDelay, Max: maxRetry}
	for {
		changed := t.changed
		if due != nil {
			changed = nil
		}
		if holdsDue == nil && len(t.held) > 0 {
			holdsDue = t.options.Clock.After(time.Second)
		}
		select {
		case <-ctx.Done():
			return
		case <-holdsDue:
			holdsDue = nil
			signal(t.changed)
		case first := <-t.requests:
			t.serve(ctx, first)
		case r := <-t.removals:
			x, epoch := t.begin(ctx), t.options.Epoch()
			r.do(x)
			r.done <- x.commit(epoch)
		case <-changed:
			due = t.options.Clock.After(retry.Next())
		case <-due:
			due = nil
			if err := t.step(ctx, nil); err == nil {
				retry.Reset()
			} else if ctx.Err() == nil {
				t.options.Log.Info("The counts of batches could not be updated; trying again", "cause", err.Error())
			}
		}
	}
}

// whenever calls do for each token of due until ctx ends, with a pause after an error.
func (t *Tracker) whenever(ctx context.Context, due <-chan struct{}, do func(context.Context) error, failure string) {
	retry := backoff.Exponential{Initial: refreshDelay, Max: maxRetry}
	for {
		select {
		case <-ctx.Done():
			return
		case <-due:
		}
		if err := do(ctx); err == nil {
			retry.Reset()
		} else if ctx.Err() == nil {
			t.options.Log.Info(failure+"; trying again", "cause", err.Error())
			select {
			case <-ctx.Done():
			case <-t.options.Clock.After(retry.Next()):
			}
		}
	}
}

// serve runs the waiting requests in one transaction.
func (t *Tracker) serve(ctx context.Context, first *request) {
	requests := []*request{first}
	for jobs := first.jobs; jobs < stepJobs; {
		select {
		case r := <-t.requests:
			requests, jobs = append(requests, r), jobs+max(r.jobs, 1)
		default:
			jobs = stepJobs
		}
	}
	err := t.step(ctx, requests)
	for _, r := range requests {
		r.done <- err
	}
}

// step resolves the abandoned intents, and then applies the changes and the requests.
func (t *Tracker) step(ctx context.Context, requests []*request) (err error) {
	defer func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		abandoned := false
		for _, in := range t.intents {
			abandoned = abandoned || in.abandoned
		}
		t.resolving = abandoned && err == nil
		if abandoned {
			signal(t.changed)
		}
	}()
	epoch := t.options.Epoch()
	if epoch == 0 {
		return errNotLoaded
	}
	if t.loadedEpoch.Load() != uint64(epoch) {
		for _, load := range []func(context.Context) error{t.loadIntents, t.loadLinks, t.loadParents, t.loadStops} {
			if err := load(ctx); err != nil {
				return err
			}
		}
		t.loadedEpoch.Store(uint64(epoch))
	}
	t.repair(ctx, epoch)
	empty, err := t.resolveIntents(ctx, epoch)
	if err != nil {
		return err
	}
	return t.write(ctx, epoch, func(x *transaction) {
		for _, in := range empty {
			x.end(in)
		}
		for number, until := range t.held {
			if !x.now.Before(until) {
				x.batch(number) // so that the commit closes it
			}
		}
		for _, r := range requests {
			r.batch = r.do(x)
		}
	})
}

// load returns an error unless the tracker is loaded, or becomes so now.
func (t *Tracker) load(ctx context.Context) error {
	if t.loaded() {
		return nil
	}
	err := t.Flush(ctx) // which loads even if it cannot write
	if !t.loaded() {
		return errors.Join(errNotLoaded, err)
	}
	return nil
}

// loaded reports whether the records in memory are those of the newest load.
func (t *Tracker) loaded() bool {
	epoch := t.options.Epoch()
	return epoch != 0 && t.loadedEpoch.Load() == uint64(epoch)
}

// write applies the changes so far. It calls do in the last transaction.
func (t *Tracker) write(ctx context.Context, epoch queue.Epoch, do func(*transaction)) error {
	t.mu.Lock()
	left := t.changes
	t.changes, t.writing = map[string]change{}, len(left) > 0
	t.mu.Unlock()
	defer func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.writing = false
	}()
	for {
		part := map[string]change{}
		for id, c := range left {
			part[id] = c
			if len(part) == stepJobs {
				break
			}
		}
		x, last := t.begin(ctx), len(part) == len(left)
		x.apply(part)
		if last {
			do(x)
		}
		if err := x.commit(epoch); err != nil {
			t.restore(left)
			return err
		} else if last {
			return nil
		}
		for id := range part {
			delete(left, id)
		}
	}
}

// restore puts back changes that were not written.
func (t *Tracker) restore(changes map[string]change) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, c := range changes {
		t.merge(id, c)
	}
}

// update runs do, which deals with about that many jobs, and returns its batch once it is durable.
func (t *Tracker) update(ctx context.Context, jobs int, do func(*transaction) *Batch) (*Batch, error) {
	return t.send(ctx, t.requests, &request{jobs: jobs, do: do})
}

func (t *Tracker) send(ctx context.Context, to chan<- *request, r *request) (*Batch, error) {
	r.done = make(chan error, 1)
	select {
	case to <- r:
	case <-t.stopped:
		return nil, errStopped
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if err := <-r.done; err != nil { // each operation of the queue has a timeout
		return nil, err
	}
	return r.batch, nil
}

// Flush returns once the stored counts cover all writes so far.
func (t *Tracker) Flush(ctx context.Context) error {
	_, err := t.update(ctx, 0, func(*transaction) *Batch { return nil })
	return err
}

// Lagging reports whether a batch may yet complete, or release its final step, because of earlier writes.
func (t *Tracker) Lagging() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	pending := len(t.changes) + len(t.intents) + len(t.held) + len(t.stepsToCheck) + len(t.stops)
	return t.writing || pending > 0 || t.unchecked.Load() || t.releasing.Load()
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
