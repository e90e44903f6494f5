package postgres_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/flowtest"
	"github.com/workpulling/workpulling/runtime/queue/postgres"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
	"github.com/workpulling/workpulling/runtime/queue/queuetest"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
)

func TestMain(m *testing.M) {
	// Each step of the random model is some round trips to a server, so there are fewer walks than in memory.
	if err := flag.Set("rapid.checks", "8"); err != nil {
		panic(err)
	}
	code := postgrestest.Main(m)
	if err := goleak.Find(); err != nil && code == 0 {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// sharedServer is the server of all tests. A test that needs a server is long.
func sharedServer(t testing.TB) *postgrestest.Server {
	t.Helper()
	testkit.Long(t)
	return postgrestest.Shared(t)
}

// ownServer is sharedServer for a test that stops its server or needs other settings.
func ownServer(t testing.TB, settings ...string) *postgrestest.Server {
	t.Helper()
	testkit.Long(t)
	return postgrestest.Start(t, settings...)
}

// places makes a place for each test: new flows in one database, reached through a proxy that can hang.
func places(t *testing.T, open func(options postgres.Options) (queue.WorkQueue, error)) func(testing.TB, queuetest.Options) queuetest.Place {
	return placesAt(t, sharedServer(t).Address(), open)
}

// placesAt is places for an address that leads to the shared server.
func placesAt(t *testing.T, address string, open func(postgres.Options) (queue.WorkQueue, error)) func(testing.TB, queuetest.Options) queuetest.Place {
	database := sharedServer(t).Database(t)
	proxy := transporttest.NewProxy(t, address)
	var count atomic.Int64
	var started sync.Map // a scenario may ask for several places
	return func(t testing.TB, options queuetest.Options) queuetest.Place {
		if _, again := started.LoadOrStore(t, true); !again && mayRunInParallel(t.Name()) {
			t.(*testing.T).Parallel()
		}
		place := fmt.Sprintf("%d/", count.Add(1))
		optionsOf := func(flow string) postgres.Options {
			return postgres.Options{
				ConnString: postgrestest.URLAt(proxy.Address(), database), FlowUID: place + flow,
				DeduplicationWindow: options.DeduplicationWindow, Clock: options.Clock,
			}
		}
		return queuetest.Place{
			Open: func(flow string) (queue.WorkQueue, error) { return open(optionsOf(flow)) },
			Damage: func(flow string, damage queuetest.Damage) bool {
				q := opened(t, optionsOf(flow))
				defer q.Close()
				return spoil(t, q, database, damage)
			},
			Hang: func(queue.WorkQueue) func() {
				proxy.Freeze()
				return proxy.Thaw
			},
		}
	}
}

// mayRunInParallel reports whether a scenario, named test/group/scenario, may run beside the others
// of its group. Load freezes the shared proxy and measures the process's heap, so the contract tests
// themselves are serial too. Payloads damages the newest TOAST value of the shared database.
func mayRunInParallel(name string) bool {
	parts := strings.Split(name, "/")
	return len(parts) > 2 && parts[1] != "Load" && parts[1] != "Payloads"
}

func opened(t testing.TB, options postgres.Options) *postgres.Queue {
	t.Helper()
	q, err := postgres.New(t.Context(), options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = q.Close() })
	return q
}

// spoil damages the second of three rows.
func spoil(t testing.TB, q *postgres.Queue, database string, damage queuetest.Damage) bool {
	t.Helper()
	edit := func(assignment string) bool {
		if err := postgres.Edit(t.Context(), q, 2, assignment); err != nil {
			t.Fatal(err)
		}
		return true
	}
	raw := func(sql string) bool {
		if err := postgres.Exec(t.Context(), q, sql, postgres.Key(q)); err != nil {
			t.Fatal(err)
		}
		return true
	}
	switch damage {
	case queuetest.FlippedPayloadBit:
		return raw(`UPDATE workpulling.jobs SET payload = set_byte(payload, 20, get_byte(payload, 20) # 1) WHERE flow = $1 AND seq = 2`)
	case queuetest.MissingPayloadPart: // the server itself reports this damage
		must(t, sharedServer(t).Exec(t.Context(), database, `DO $$
			DECLARE chunks regclass := (SELECT reltoastrelid FROM pg_class WHERE oid = 'workpulling.jobs'::regclass);
			BEGIN
				UPDATE pg_class SET relkind = 'r' WHERE oid = chunks;
				EXECUTE format('DELETE FROM %1$s WHERE chunk_seq = 3 AND chunk_id = (SELECT max(chunk_id) FROM %1$s)', chunks);
				UPDATE pg_class SET relkind = 't' WHERE oid = chunks;
			END $$`))
		// A deleted chunk stays readable until it is pruned, which any older transaction delays.
		testkit.Eventually(t, "the chunk is gone", func() bool {
			must(t, sharedServer(t).Exec(t.Context(), database, "VACUUM workpulling.jobs"))
			return postgres.Exec(t.Context(), q, `SELECT md5(payload) FROM workpulling.jobs WHERE flow = $1 AND seq = 2`, postgres.Key(q)) != nil
		})
		return true
	case queuetest.DuplicateID:
		return false // the ids have a table of their own, with a unique index
	case queuetest.SequenceZero:
		return edit("seq = 0")
	case queuetest.SequenceAboveCursor:
		return edit("seq = 4")
	case queuetest.EmptyPayload:
		return edit("payload_bytes = 0")
	case queuetest.FlippedBit:
		return raw(`UPDATE workpulling.jobs SET digest = set_bit(digest, 77, 1 - get_bit(digest, 77)) WHERE flow = $1 AND seq = 2`)
	case queuetest.MissingRow:
		return raw(`DELETE FROM workpulling.jobs WHERE flow = $1 AND seq = 2`)
	}
	return false
}

// The whole contract (B-040…B-060).
func TestContract(t *testing.T) {
	queuetest.Run(t, queuetest.Backend{New: places(t, func(o postgres.Options) (queue.WorkQueue, error) {
		return postgres.New(t.Context(), o)
	})})
}

// The conformance suite leaves this out, because users' queues may predate AttemptRecord.Started.
func TestAStartedJobLosesItsExpiry(t *testing.T) {
	server := sharedServer(t)
	q := opened(t, postgres.Options{ConnString: postgrestest.URLAt(server.Address(), server.Database(t)), FlowUID: "started"})
	defer q.Close()
	_, _, epoch := load(t, q)
	apply(t, q, epoch, queue.Batch{Stores: []queue.StoreRequest{{
		Job:      protocol.Job{MessageID: "a", Payload: []byte("x")},
		Schedule: &protocol.Schedule{Key: "k", Expires: time.Unix(4e9, 0)},
	}}})
	apply(t, q, epoch, queue.Batch{Attempts: []queue.AttemptRecord{{MessageID: "a", StoreSeq: 1, Uncounted: 1, Started: true}}})
	if rows, _, _ := load(t, q); rows[0].Schedule != (protocol.Schedule{Key: "k"}) {
		t.Errorf("the schedule is %+v, want only the key", rows[0].Schedule)
	}
}

// Whole flows over the database; who takes over has a handle of its own, as another process has (B.2, B.4, B.14).
func TestFlow(t *testing.T) {
	t.Parallel()
	flowtest.Run(t, queuetest.Backend{New: places(t, func(o postgres.Options) (queue.WorkQueue, error) {
		return postgres.New(t.Context(), o)
	})})
}

// pair is two handles of one flow, as two processes have them; each call goes to the other of the two than the call before.
type pair struct {
	queue.BuiltIn

	queues [2]*postgres.Queue
	turn   atomic.Int64
}

var _ queue.FeatureQueue = (*pair)(nil)

func (p *pair) next() *postgres.Queue { return p.queues[p.turn.Add(1)%2] }

func (p *pair) Load(ctx context.Context, owner string, visit func(queue.Row) error) (queue.State, queue.Epoch, error) {
	return p.next().Load(ctx, owner, visit)
}

func (p *pair) Apply(ctx context.Context, epoch queue.Epoch, batch queue.Batch) (queue.Result, error) {
	return p.next().Apply(ctx, epoch, batch)
}

func (p *pair) ReadJobs(ctx context.Context, seqs []int64) ([]protocol.Job, error) {
	return p.next().ReadJobs(ctx, seqs)
}

func (p *pair) Lookup(ctx context.Context, messageID string) (queue.JobState, bool, error) {
	return p.next().Lookup(ctx, messageID)
}

func (p *pair) ListDeadLetters(ctx context.Context, after int64, limit int) ([]queue.DeadLetter, error) {
	return p.next().ListDeadLetters(ctx, after, limit)
}

func (p *pair) Redrive(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) (queue.Row, error) {
	return p.next().Redrive(ctx, epoch, ref, audit)
}

func (p *pair) Drop(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	return p.next().Drop(ctx, epoch, ref, audit)
}

func (p *pair) Erase(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	return p.next().Erase(ctx, epoch, ref, audit)
}

func (p *pair) Compact(ctx context.Context, epoch queue.Epoch, limit int) (int, error) {
	return p.next().Compact(ctx, epoch, limit)
}

func (p *pair) Owner(ctx context.Context) (queue.Owner, error) { return p.next().Owner(ctx) }

func (p *pair) Export(ctx context.Context, read func(queue.Snapshot) error) error {
	return p.next().Export(ctx, read)
}

func (p *pair) Import(ctx context.Context, snapshot queue.Snapshot, beforeCommit func() error) error {
	return p.next().Import(ctx, snapshot, beforeCommit)
}

func (p *pair) Inspect(ctx context.Context, messageID string) (queue.JobDetails, bool, error) {
	return p.next().Inspect(ctx, messageID)
}

func (p *pair) DescribeJobs(ctx context.Context, seqs []int64) ([]queue.JobInfo, error) {
	return p.next().DescribeJobs(ctx, seqs)
}

func (p *pair) ScanJobs(ctx context.Context, scan queue.JobScan) ([]queue.JobInfo, int64, error) {
	return p.next().ScanJobs(ctx, scan)
}

func (p *pair) ScanInputs(ctx context.Context, before int64, limit int) (queue.InputPage, error) {
	return p.next().ScanInputs(ctx, before, limit)
}

func (p *pair) ReadResult(ctx context.Context, messageID string) (queue.StoredResult, bool, error) {
	return p.next().ReadResult(ctx, messageID)
}

func (p *pair) ListResults(ctx context.Context, after queue.ResultInfo, limit int) ([]queue.ResultInfo, queue.ResultTotals, error) {
	return p.next().ListResults(ctx, after, limit)
}

func (p *pair) Evict(ctx context.Context, epoch queue.Epoch, refs []queue.JobRef, eviction queue.Eviction) error {
	return p.next().Evict(ctx, epoch, refs, eviction)
}

func (p *pair) ListCallbacks(ctx context.Context, after int64, limit int) ([]queue.Callback, int64, error) {
	return p.next().ListCallbacks(ctx, after, limit)
}

func (p *pair) RemoveCallbacks(ctx context.Context, epoch queue.Epoch, numbers []int64) error {
	return p.next().RemoveCallbacks(ctx, epoch, numbers)
}

func (p *pair) ReadMetadata(ctx context.Context, keys []string) ([][]byte, error) {
	return p.next().ReadMetadata(ctx, keys)
}

func (p *pair) ListMetadata(ctx context.Context, after, before string, limit int) ([]queue.Metadata, error) {
	return p.next().ListMetadata(ctx, after, before, limit)
}

func (p *pair) WriteMetadata(ctx context.Context, epoch queue.Epoch, changes []queue.Metadata, callbacks []queue.Callback) error {
	return p.next().WriteMetadata(ctx, epoch, changes, callbacks)
}

func (p *pair) ReadResults(ctx context.Context, ids []string, maxBytes int64) ([]queue.StoredResult, error) {
	return p.next().ReadResults(ctx, ids, maxBytes)
}

func (p *pair) ListOrphans(ctx context.Context, before time.Time, after int64, limit int) ([]queue.JobInfo, error) {
	return p.next().ListOrphans(ctx, before, after, limit)
}

func (p *pair) AcceptOrphan(ctx context.Context, epoch queue.Epoch, ref queue.JobRef, audit string) error {
	return p.next().AcceptOrphan(ctx, epoch, ref, audit)
}

func (p *pair) ListAudit(ctx context.Context, after uint64, limit int) ([]queue.AuditLine, error) {
	return p.next().ListAudit(ctx, after, limit)
}

func (p *pair) SetDeduplicationWindow(window time.Duration) {
	for _, q := range p.queues {
		q.SetDeduplicationWindow(window)
	}
}

func (p *pair) Close() error { return errors.Join(p.queues[0].Close(), p.queues[1].Close()) }

// The whole contract with two processes that take turns: what one wrote the other sees at once, and what one loaded the other may
// write under (B-059, G-120, G-135).
func TestContractOfTwoProcesses(t *testing.T) {
	testkit.LongUnderRace(t)
	queuetest.Run(t, queuetest.Backend{New: places(t, func(o postgres.Options) (queue.WorkQueue, error) {
		p := &pair{}
		for i := range p.queues {
			q, err := postgres.New(t.Context(), o)
			if err != nil {
				return nil, err
			}
			p.queues[i] = q
		}
		return p, nil
	})})
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
