package postgres

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/groupcommit"
)

var (
	// ErrNotDurable: the server runs with fsync off, so what it calls committed may be gone after a crash. Retriable: a person can
	// switch it on, or set allow_fsync_off in the connection string.
	ErrNotDurable = errors.New("postgres queue: the server runs with fsync off; switch it on, or add " + allowFsyncOff +
		"=true to the connection string if the provider makes commits durable in another way, as Neon does")
	// ErrConnectionString: the connection string cannot be parsed. It is not shown, because it may hold a password.
	ErrConnectionString = errors.New("postgres queue: the connection string cannot be parsed (not shown: it may hold a password)")

	errClosed = errors.New("postgres queue: closed")
)

const (
	// Format is the version of the tables. Any other is refused with queue.ErrUnsupportedFormat and
	// left as it is.
	Format = 2
	// formatJobFeatures is the lowest format of one flow that can have job options, cancellations,
	// checkpoints, results or callbacks.
	formatJobFeatures = 4
	// FlowFormat is the format that Load and Import give to one flow, and the newest that this build
	// reads. The tables keep Format.
	FlowFormat = 7
	// formatOutcomes is the first format whose entries have their types and outcomes. Earlier ones need a migration.
	formatOutcomes = 6

	// DefaultSchema is the database schema where Options.Schema is empty.
	DefaultSchema = "workpulling"

	// minConnections lets a visitor of Load read while another caller reads and the committer waits.
	minConnections = 4
)

// Options of a PostgreSQL queue.
type Options struct {
	// ConnString is a URL or a list of key=value pairs as libpq takes it, passwords and TLS settings included; the environment's
	// PG… variables fill what it leaves out. Required. It may lead to a pooler in session or
	// transaction mode. The additional parameter allow_fsync_off=true accepts a server with fsync off.
	ConnString string
	// FlowUID is the queue's id, the UID of the flow that created it. Required.
	FlowUID string
	// Flow is recorded with a queue that names no flow yet; a queue that names another is refused.
	// New neither records nor checks the zero value.
	Flow queue.FlowName
	// Adopt says that FlowUID is not the UID of Flow. A used queue that names no flow is then
	// refused too, because its own flow may still be running.
	Adopt bool
	// Schema holds the tables of all flows that share the database. Empty means DefaultSchema. New creates what is missing.
	Schema string
	// MaxConnections bounds the pool of this process. Zero means what ConnString says (pool_max_conns), and at least 4.
	MaxConnections int
	// DeduplicationWindow is how long a settled id is remembered at least. Zero means that Compact forgets at once.
	DeduplicationWindow time.Duration
	// Clock is the wall clock; nil means the server's. It dates rows and ages tombstones, nothing else.
	Clock func() time.Time
	// Random makes the flow's secret and the writer's marks; nil means crypto/rand.Reader.
	Random io.Reader
	// Guard, if set, follows the queue's position and decides whether Load accepts it.
	Guard queue.PositionGuard
	// BeforeCreate, if set, is called if the database does not hold the queue. If it returns an error,
	// New fails with it and writes nothing.
	BeforeCreate func() error
}

// Queue is the durable back-end on a shared database. See queue.WorkQueue for its methods.
type Queue struct {
	queue.BuiltIn

	pool     *pgxpool.Pool
	sql      *statements
	flow     int32 // the key of the flow's rows
	uid      string
	clock    func() time.Time
	random   io.Reader
	redactor redactor
	window   atomic.Int64

	guard              queue.PositionGuard
	committed          atomic.Pointer[queue.Position] // see recordCommit
	regressionReported atomic.Bool                    // see admit

	snapshots   snapshotWatch
	flowPage    pageHint                  // see searchFlow
	serverStart atomic.Pointer[time.Time] // see ServerStart

	outdated atomic.Pointer[error] // why the schema lacks an addition; nil if it has all

	name    queue.FlowName
	nameErr error // why name could not be recorded

	committer     *groupcommit.Committer[operationBody] // held during a Load
	cache         *rowCache                             // of the holder of the committer; nil before the first transaction
	forcedLookups int                                   // counts down from lookupsAfterConflict

	cacheHits int // transactions committed from the cache

	mu        sync.Mutex // guards ownership
	ownership ownership  // of the last Load of this process
}

var (
	_ queue.FeatureQueue   = (*Queue)(nil)
	_ queue.StrandedLister = (*Queue)(nil)
	_ queue.Successor      = (*Queue)(nil)
	_ queue.Shared         = (*Queue)(nil)
)

// New connects, creates or migrates the tables, and returns the queue of one flow. Its errors wrap ErrConnectionString,
// queue.ErrUnsupportedFormat or queue.ErrConflict; all others are retriable, also ErrNotDurable
// and *queue.ForeignError.
func New(ctx context.Context, options Options) (_ *Queue, err error) {
	if err := protocol.CheckID("flow UID", options.FlowUID); err != nil {
		return nil, err
	}
	q, err := connect(ctx, options)
	if err != nil {
		return nil, err
	}
	q.clock, q.random, q.uid, q.guard = options.Clock, options.Random, options.FlowUID, options.Guard
	q.committer = groupcommit.New(errClosed, groupcommit.Backend[operationBody]{Transact: q.runGroup, Apart: isServerError})
	if q.random == nil {
		q.random = rand.Reader
	}
	q.SetDeduplicationWindow(options.DeduplicationWindow)
	if err := q.prepare(ctx, options); err != nil {
		q.pool.Close()
		return nil, fmt.Errorf("opening the queue in PostgreSQL: %w", q.classifyError(ctx, err))
	}
	return q, nil
}

// prepare creates or migrates the tables, and inserts the flow's row if it is missing.
func (q *Queue) prepare(ctx context.Context, options Options) error {
	if options.BeforeCreate != nil {
		exists, err := q.exists(ctx)
		if err == nil && !exists {
			err = options.BeforeCreate()
		}
		if err != nil {
			return err
		}
	}
	if err := migrate(ctx, q.pool, q.sql.schema); err != nil {
		return err
	}
	// Load tries again and reports it. Until then a standby can still ask for the owner.
	if err := q.ensureAdditions(ctx); err != nil && !errors.Is(err, errOutdated) {
		return err
	}
	secret, err := queue.NewSecret(q.random)
	if err != nil {
		return err
	}
	return inTransaction(ctx, q.pool, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, q.sql.addFlow, options.FlowUID, secret[:]); err != nil {
			return fmt.Errorf("adding the flow: %w", err)
		}
		found, err := q.findQueue(ctx, tx, options.FlowUID)
		if err != nil || q.name.IsZero() {
			return err
		}
		err = pgx.BeginFunc(ctx, tx, func(savepoint pgx.Tx) error { return q.claim(ctx, savepoint, found, options.Adopt) })
		if code := sqlState(err); !options.Adopt && (code == insufficientPrivilege || code == diskFull) {
			// The UID proves ownership, so a flow that ran without the record keeps running.
			q.nameErr = fmt.Errorf("recording the flow's name in table %s.%s: %w", q.sql.schema, namesTable, q.redactor.redact(err))
			return nil
		}
		return err
	})
}

// exists reports whether the database has the flow's row.
func (q *Queue) exists(ctx context.Context) (bool, error) {
	found, err := hasTable(ctx, q.pool, q.sql.schema, "flows")
	if found {
		err = q.pool.QueryRow(ctx, q.sql.inSchema(`SELECT EXISTS (SELECT FROM $S.flows WHERE uid = $1)`), q.uid).Scan(&found)
	}
	return found, err
}

// Continue implements queue.Successor. It inherits the writer mark of former's last Load, which
// distinguishes its database from a copy or another one at the same epoch.
func (q *Queue) Continue(former queue.WorkQueue) {
	if former, ok := former.(*Queue); ok {
		former.mu.Lock()
		loaded := former.ownership
		former.mu.Unlock()
		q.mu.Lock()
		q.ownership = loaded
		q.mu.Unlock()
		q.committed.Store(former.committed.Load())
	}
}

// SetDeduplicationWindow implements queue.FeatureQueue.
func (q *Queue) SetDeduplicationWindow(window time.Duration) { q.window.Store(int64(window)) }

// Close implements queue.WorkQueue. It waits for a transaction that is under way; what is still waiting ends with an error.
func (q *Queue) Close() error {
	if q.committer.Close() {
		q.pool.Close()
	}
	return nil
}
