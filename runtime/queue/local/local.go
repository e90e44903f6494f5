package local

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/workpulling/workpulling/internal/base/posix"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/groupcommit"
)

var (
	// ErrLocked: another process holds the directory. Retriable: it may end soon. The text of an error that wraps it names that process
	// where it is known.
	ErrLocked = errors.New("local queue: the directory is in use by another process")
	// ErrOtherFlow: the directory holds the jobs of another flow. Nothing was touched. It comes
	// with a *queue.ForeignError.
	ErrOtherFlow = errors.New("local queue: the directory belongs to another flow")

	errClosed = errors.New("local queue: closed")
)

const (
	// Format is the version of the data that this build writes. It reads every format from oldestFormat
	// on. It refuses any other with queue.ErrUnsupportedFormat, and leaves the data as they are.
	Format = 7
	// formatOutcomes is the first format whose entries have their types and outcomes. Earlier ones need a migration.
	formatOutcomes = 6
	// oldestFormat is that of the first release.
	oldestFormat = 2

	// DefaultLockWait is how long Open waits for the directory where Options.LockWait is zero.
	DefaultLockWait = 10 * time.Second

	// maxMemtableRows bounds a memtable, and so the heap.
	maxMemtableRows = 64 << 10
	// memoryShares divides Options.MemoryBytes among two memtables and one transaction of the tree.
	memoryShares = 3

	fileName    = "queue.db"
	journalName = "queue.log"
	lockName    = "queue.lock"
)

// Options of a local queue.
type Options struct {
	// Dir is a directory on a volume of one flow. It is created if absent. Required.
	Dir string
	// FlowUID is the queue's id, the UID of the flow that created it. Data of another id are
	// refused. Required.
	FlowUID string
	// Flow is recorded in data that name no flow yet; data that name another are refused. The zero
	// value is neither recorded nor checked.
	Flow queue.FlowName
	// DeduplicationWindow is how long a settled id is remembered at least. Zero means that Compact forgets at once.
	DeduplicationWindow time.Duration
	// Clock is the wall clock; nil means time.Now. It dates rows and ages tombstones, nothing else.
	Clock func() time.Time
	// Random makes the secret of new data; nil means crypto/rand.Reader.
	Random io.Reader
	// LockWait bounds the wait for a process that still holds the directory; zero means DefaultLockWait, below zero no wait.
	LockWait time.Duration
	// Holder names this process in the ErrLocked of other processes. It is one line, truncated to 256
	// bytes. The default is the process id and host name.
	Holder string
	// MemoryBytes is roughly the most heap that the queue uses for changes on their way to the tree,
	// beside one group of writes. Less memory means more frequent writes. With zero, only the
	// size of the journal bounds it.
	MemoryBytes int64
	// Guard, if set, follows the queue's position and decides whether Load accepts it.
	Guard queue.PositionGuard

	journalHalf int64 // bytes of half a new journal; zero means a share of the volume
	maxRows     int   // zero means maxMemtableRows
}

// Queue is the durable back-end on one volume. See queue.WorkQueue for its methods.
type Queue struct {
	queue.BuiltIn

	db     *bolt.DB
	space  *space
	lock   *dirLock
	clock  func() time.Time
	random io.Reader
	guard  queue.PositionGuard
	window atomic.Int64

	committer               *groupcommit.Committer[operationBody] // held during a Load
	journal                 *journal                              // this field and the rest of the block are guarded by the committer
	recordBuffer            []byte                                // see reuseBuffers
	rowBuffer               []row
	flush                   *flushTask // nil if nothing is frozen
	maxRows                 int
	memory                  int64
	bytesPerID, bytesPerRow int64    // estimated page bytes written per change; owned by the flush
	repacker                repacker // owned by the flush
	peakNeeded              int64    // the highest neededBytes since the reclaimer's last check
	treeInDoubt             bool     // a writeThrough failed, but may be visible in the tree

	mu     sync.RWMutex // guards the memtables; adding to the active one also requires the committer
	active *memtable
	frozen *memtable // being flushed, or nil

	// treeWriter is held during a write transaction and the measurement after it. Lock mu first.
	treeWriter   sync.Mutex
	commitFailed bool // guarded by treeWriter; see commitTree

	snapshots snapshots
	reclaimer reclaimer

	beforeCommit     func() error // test hook: blocks or fails a group commit
	beforeTreeCommit func() error // test hook: blocks or fails a commit of the tree
	afterTreeCommit  func() error // test hook: fails the tree's final sync
}

var _ interface {
	queue.FeatureQueue
	queue.Roomy
} = (*Queue)(nil)

// Open opens or creates the queue of one flow. Its errors wrap ErrLocked, ErrOtherFlow, queue.ErrUnsupportedFormat or
// queue.ErrConflict (a damaged file); all others are the system's own.
func Open(ctx context.Context, options Options) (*Queue, error) {
	if options.Dir == "" || options.FlowUID == "" {
		return nil, errors.New("local queue: Dir and FlowUID are required")
	}
	q := &Queue{clock: options.Clock, random: options.Random, maxRows: cmp.Or(options.maxRows, maxMemtableRows), bytesPerID: initialRowBytes, bytesPerRow: initialRowBytes}
	q.guard = options.Guard
	q.committer = groupcommit.New(errClosed, groupcommit.Backend[operationBody]{Transact: q.commit, Apart: func(error) bool { return true }})
	q.memory = options.MemoryBytes
	if q.memory <= 0 {
		q.memory = math.MaxInt64
	}
	if q.clock == nil {
		q.clock = time.Now //nolint:forbidigo // the default of the injected clock
	}
	if q.random == nil {
		q.random = rand.Reader
	}
	q.SetDeduplicationWindow(options.DeduplicationWindow)
	if err := q.open(ctx, options); err != nil {
		return nil, fmt.Errorf("opening the local queue in %s: %w", options.Dir, withRemedy(err, options.Dir))
	}
	return q, nil
}

func (q *Queue) open(ctx context.Context, options Options) (err error) {
	if err := posix.Require("a Local queue"); err != nil {
		return err
	}
	if err := makeDir(options.Dir); err != nil {
		return err
	}
	if q.lock, err = lockDir(ctx, filepath.Join(options.Dir, lockName), cmp.Or(options.Holder, thisProcess()), options.LockWait); err != nil {
		return err
	}
	path, journal := filepath.Join(options.Dir, fileName), filepath.Join(options.Dir, journalName)
	makeJournal := func() (journalLayout, error) { return createJournal(journal, options.journalHalf, q.random) }
	if q.db, err = openFile(ctx, path, options, makeJournal); err != nil {
		return errors.Join(err, q.lock.release())
	}
	_ = os.Remove(filepath.Join(options.Dir, stagedName)) // of an import that was killed
	if q.space, err = openSpace(path, q.db.Info().PageSize); err != nil {
		return errors.Join(err, q.db.Close(), q.lock.release())
	}
	if err := catchCorruption(func() error { return q.recover(journal, options.Flow) }); err != nil {
		return errors.Join(err, q.release())
	}
	return nil
}

// recover rebuilds the memtables from the journal and resumes an interrupted flush.
func (q *Queue) recover(path string, flow queue.FlowName) error {
	var layout journalLayout
	var mark journalMark
	var named, outdated bool
	if err := q.db.View(func(tx *bolt.Tx) error {
		t, err := openTable(tx)
		if err == nil {
			q.active = newMemtable(t.state)
			outdated = t.format < Format
			named = t.meta.Get(keyName) != nil
			layout, mark, err = t.journal()
		}
		return err
	}); err != nil {
		return err
	}
	var err error
	if q.journal, err = openJournal(path, os.O_RDWR, layout); err != nil {
		return err
	}
	frozen, err := q.replay(mark)
	if err != nil {
		return err
	}
	if err := q.journal.resyncLast(); err != nil {
		return fmt.Errorf("securing the journal: %w", err)
	}
	if err := q.space.measure(q.db); err != nil {
		return err
	}
	q.space.growBestEffort(reserve(q.active.state) - q.room())
	needsName := !named && !flow.IsZero()
	if outdated || needsName {
		// The commit raises the format before the journal takes anything that earlier releases would
		// misread. On a full volume it is left for later, so that the queue can still drain.
		_, err := q.transact(func(t *table) error {
			if needsName {
				return t.putFlowName(flow)
			}
			return t.failure
		})
		if err != nil && !outOfSpace(err) {
			return fmt.Errorf("recording the format and the flow's name: %w", err)
		}
	}
	if q.frozen != nil {
		q.startFlush(frozen)
	}
	return nil
}

// replay loads the generation after mark into a memtable and returns its end. If a second
// generation follows, that becomes the active memtable and the first is frozen.
func (q *Queue) replay(mark journalMark) (journalMark, error) {
	if _, err := q.journal.replay(mark, q.replayGroup); err != nil {
		return mark, err
	}
	first, next := q.active, *q.journal
	end := next.rotate()
	q.active = newMemtable(first.state)
	groups, err := next.replay(end, q.replayGroup)
	if err != nil || groups == 0 {
		q.active = first
		return end, err
	}
	*q.journal, q.frozen = next, first
	return end, nil
}

func (q *Queue) replayGroup(fields []byte) error {
	c, err := decodeChanges(fields)
	if err != nil {
		return fmt.Errorf("%w: damaged queue.log: %w", queue.ErrConflict, err)
	}
	if !c.follows(q.active.state.cursor) {
		return errStaleTree
	}
	q.active.add(c)
	q.active.replayed = true
	return nil
}

// SetDeduplicationWindow implements queue.FeatureQueue.
func (q *Queue) SetDeduplicationWindow(window time.Duration) { q.window.Store(int64(window)) }

// Close implements queue.WorkQueue. It waits for the commit in progress and fails queued writes. It
// then flushes the memtables; if that fails, the next Open replays the journal.
func (q *Queue) Close() error {
	if !q.committer.Close() {
		return nil
	}
	q.reclaimer.running.Lock() // waits for the reclaimer to stop, and prevents another run
	q.snapshots.close()
	_ = q.flushAll()
	return q.release()
}

func (q *Queue) release() error {
	var err error
	if q.journal != nil {
		err = q.journal.close()
	}
	return errors.Join(err, q.db.Close(), q.space.close(), q.lock.release())
}
