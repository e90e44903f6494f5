package producer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/store"
	"github.com/workpulling/workpulling/sidecar/producer/internal/sourcejobs"
	"github.com/workpulling/workpulling/sidecar/producer/position"
	"github.com/workpulling/workpulling/sidecar/producer/queuespec"
)

// errClosed and errNotOpen are retriable, like every error that package queue does not define.
var (
	errClosed  = errors.New("the queue is closed")
	errNotOpen = errors.New("the queue is not open yet")
)

// lazyQueue is a queue that opens its back-end on Load. A missing or locked volume therefore
// causes a failed load, which is retried and shown in the flow's status, instead of a crash loop.
type lazyQueue struct {
	*store.Adapter // forwards to the open back-end

	open openFunc
	// version returns a fingerprint of the connection settings. The back-end is reopened when it
	// changes. It is nil if the settings cannot change.
	version func() string
	// shared says that other processes can open it too.
	shared bool
	// lockedOut tracks whether another process has locked the volume. It is nil except for a Local
	// queue.
	lockedOut *lockedOut
	identity  queueIdentity
	guard     position.Guard
	// importing lets open create a queue that the guard expects to exist.
	importing atomic.Bool
	// stale says that the back-end has lost its tables or its row, and is to be opened again.
	stale       atomic.Bool
	oldSnapshot atomic.Pointer[protocolv1.OldSnapshot] // nil if there is none
	// tally belongs to the latest load, and isSource is passed on to it.
	tally    atomic.Pointer[sourcejobs.Tally]
	isSource func(name string) bool

	loading     sync.Mutex // serializes opening the back-end
	mu          sync.Mutex
	back        queue.FeatureQueue
	window      time.Duration
	closed      bool
	openVersion string // the version that is open
	loadedOwner string // the owner argument of the last Load that succeeded
	failedOpen  openFailure
	absent      *queue.RegressedError // set while the database lacks the queue that the guard expects
}

// openFailure records a version that failed to open while the previous one stays in use.
type openFailure struct {
	version string
	cause   error
	at      time.Time
}

// reopenDelay is the wait before retrying a version that failed to open. Its password may be wrong,
// and too many failed logins lock the database user out.
const reopenDelay = 10 * time.Second

// openFunc opens a back-end with a deduplication window.
type openFunc func(ctx context.Context, window time.Duration) (queue.FeatureQueue, error)

func newLazyQueue(open openFunc) *lazyQueue {
	q := &lazyQueue{open: open}
	q.Adapter = store.FromFunc(q.current)
	return q
}

// queueFor returns the queue that the document asks for, unopened.
func queueFor(o Options, document runtimeconfig.Producer) (*lazyQueue, error) {
	spec := queueSpec(o, document, deduplication(document))
	q := newLazyQueue(o.OpenQueue)
	q.window = spec.DeduplicationWindow
	q.identity = queueIdentity{id: spec.ID(), flow: spec.Flow, log: o.Log.WithName("volume"), onStranded: o.OnStranded}
	if o.OpenQueue != nil {
		q.shared = document.QueueType == queuePostgreSQL
		return q, nil
	}
	open := func(ctx context.Context, window time.Duration) (queue.FeatureQueue, error) {
		spec := queueSpec(o, document, window)
		spec.Guard = &q.guard
		return spec.Open(ctx)
	}
	switch spec.Type {
	case queueLocal:
		q.lockedOut = &lockedOut{log: o.Log.WithName("volume"), now: time.Now} //nolint:forbidigo // pacing of the log
		q.open = func(ctx context.Context, window time.Duration) (queue.FeatureQueue, error) {
			back, err := open(ctx, window)
			q.lockedOut.noteOpen(err)
			return back, err
		}
	case queueMemory:
		q.open = open
	case queuePostgreSQL:
		q.openPostgreSQL(o, document)
	default:
		return nil, fmt.Errorf("queue type %q is not known to this version of the sidecar", document.QueueType)
	}
	return q, nil
}

// queueSpec describes the document's queue, except for the connection string, which may change.
func queueSpec(o Options, document runtimeconfig.Producer, window time.Duration) queuespec.Spec {
	return queuespec.Spec{
		Type: cmp.Or(document.QueueType, queueLocal), Flow: queue.FlowName{Namespace: document.Namespace, Name: document.Flow},
		FlowUID: document.FlowUID, QueueID: document.QueueID, DeduplicationWindow: window,
		Dir: o.DataDir, Holder: holder(o), LossFile: o.LossFile,
		MemoryBytes: newMemoryBounds(o).Share(localQueueShare),
	}
}

// holder describes this process to another one that finds the volume locked. It includes the UID
// because a replacement pod has the same name.
func holder(o Options) string {
	if o.PodName == "" {
		return ""
	}
	name := "pod " + o.PodName + " of UID " + o.Incarnation.PodUID
	if o.NodeName != "" {
		name += " on node " + o.NodeName
	}
	return name
}

// locked says that another process has the volume.
func (q *lazyQueue) locked() bool { return q.lockedOut != nil && q.lockedOut.isLocked() }

// current returns the open back-end.
func (q *lazyQueue) current() (queue.FeatureQueue, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.closed:
		return nil, errClosed
	case q.absent != nil:
		return nil, q.absent
	case q.back == nil:
		return nil, errNotOpen
	}
	return q.back, nil
}

// SetDeduplicationWindow changes the deduplication window, now or when the back-end opens.
func (q *lazyQueue) SetDeduplicationWindow(window time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.window = window
	if q.back != nil {
		q.back.SetDeduplicationWindow(window)
	}
}

// ensureOpen returns the back-end, after opening it if need be.
func (q *lazyQueue) ensureOpen(ctx context.Context) (queue.FeatureQueue, error) {
	q.loading.Lock()
	defer q.loading.Unlock()
	version := ""
	if q.version != nil {
		version = q.version()
	}
	former, err := q.current()
	if err == nil && version == q.openVersion && !q.stale.Load() || errors.Is(err, errClosed) {
		q.setFailedOpen(openFailure{})
		return former, err
	}
	q.mu.Lock()
	window, failed, replaced := q.window, q.failedOpen, q.back
	q.mu.Unlock()
	now := time.Now() //nolint:forbidigo // pacing of attempts
	if former != nil && failed.version == version && now.Sub(failed.at) < reopenDelay {
		return former, nil
	}
	back, err := q.open(ctx, window)
	if absent, ok := errors.AsType[*queue.RegressedError](err); ok {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.absent = absent
		return nil, absent
	}
	if err != nil && former != nil && !q.stale.Load() {
		if ctx.Err() == nil {
			q.setFailedOpen(openFailure{version: version, cause: err, at: now})
		}
		return former, nil // keep using the previous connection
	}
	if err := q.identity.noteOpen(err); err != nil {
		return nil, fmt.Errorf("opening the queue: %w", err)
	}
	if !q.replaceBackend(back, version, window) {
		return nil, errors.Join(errClosed, back.Close())
	}
	if replaced != nil {
		// Operations in flight on the old back-end fail and are retried. Close may wait for the slowest
		// of them, but does not block operations on the new back-end.
		_ = replaced.Close()
	}
	return back, nil
}

// replaceBackend installs a new back-end. It returns false if the queue is closed.
func (q *lazyQueue) replaceBackend(back queue.FeatureQueue, version string, window time.Duration) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return false
	}
	if successor, ok := back.(queue.Successor); ok && q.back != nil {
		successor.Continue(q.back)
	}
	if q.window != window {
		back.SetDeduplicationWindow(q.window)
	}
	q.back, q.openVersion, q.failedOpen, q.absent = back, version, openFailure{}, nil
	q.stale.Store(false)
	return true
}

func (q *lazyQueue) setFailedOpen(r openFailure) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.failedOpen = r
}

// connectionWarning returns why the newest connection settings are not in use, or "" if they are.
func (q *lazyQueue) connectionWarning() string {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.failedOpen.cause == nil {
		return ""
	}
	return "the changed connection does not work, and the one before is still in use: " + q.failedOpen.cause.Error()
}

// Load implements queue.WorkQueue.
func (q *lazyQueue) Load(ctx context.Context, owner string, visit func(queue.Row) error) (queue.State, queue.Epoch, error) {
	back, err := q.ensureOpen(ctx)
	if err != nil {
		return queue.State{}, 0, err
	}
	if !q.shared {
		return q.loadCounting(ctx, back, owner, visit)
	}
	// A leader reloads after it has lost its connection. If another member has taken over in the
	// meantime, that reload must not fence the new leader.
	if q.loadedOwner == owner {
		last, err := q.Owner(ctx)
		if err != nil {
			return queue.State{}, 0, err
		}
		if last.Address != owner && last.Epoch > 0 {
			return queue.State{}, 0, fmt.Errorf("%w: epoch %d belongs to another member", queue.ErrFenced, last.Epoch)
		}
	}
	state, epoch, err := q.loadCounting(ctx, back, owner, visit)
	if err == nil {
		q.loadedOwner = owner
	}
	return state, epoch, err
}

// errNotShared says that a back-end has no notion of an owner.
var errNotShared = errors.New("the queue belongs to one process")

// Owner implements queue.Shared; it opens the queue if need be. Members call it regularly, so it
// also refreshes the stranded queues and oldSnapshot.
func (q *lazyQueue) Owner(ctx context.Context) (queue.Owner, error) {
	back, err := q.ensureOpen(ctx)
	if errors.As(err, new(*queue.RegressedError)) {
		return queue.Owner{}, nil // nobody owns an absent queue; the member that tries to load it halts
	}
	if err != nil {
		return queue.Owner{}, err
	}
	shared, ok := back.(queue.Shared)
	if !ok {
		return queue.Owner{}, errNotShared
	}
	owner, err := shared.Owner(ctx)
	switch {
	case err == nil:
		q.identity.searchStranded(ctx, back)
		q.checkSnapshot(ctx)
	case errors.Is(err, queue.ErrConflict):
		q.stale.Store(true)
	}
	return owner, err
}

// serverStart returns when the database server started, or the zero time.
func (q *lazyQueue) serverStart() time.Time {
	if database, err := store.As[interface{ ServerStart() time.Time }](q.Adapter); err == nil {
		return database.ServerStart()
	}
	return time.Time{}
}

// Close implements queue.WorkQueue.
func (q *lazyQueue) Close() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	if q.back == nil {
		return nil
	}
	return q.back.Close()
}
