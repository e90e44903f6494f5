package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/internal/testkit/testpostgres"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/runtime/queue/postgres"
	"github.com/workpulling/workpulling/runtime/transport"
)

// start calls run until the test ends or stop is called.
func start(t *testing.T, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = run(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func producerOptions(q queue.WorkQueue) endpoint.ProducerOptions {
	return endpoint.ProducerOptions{
		Config: delivery.DefaultControllerConfig(), Queue: q, Owner: "test", StopGrace: time.Nanosecond,
		Intake: delivery.SetIntake{Open: true, Dispatch: true},
	}
}

func memoryQueue(t *testing.T) *memory.Queue {
	t.Helper()
	q, err := memory.New(memory.Options{DeduplicationWindow: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	return q
}

func submitUnique(t *testing.T, p *endpoint.Producer, account string, job protocol.Job) Entry {
	t.Helper()
	job.Headers = maps.Collect(maps.All(job.Headers))
	job.Headers[protocol.HeaderUnique] = cmp.Or(job.Headers[protocol.HeaderUnique], "true")
	entries := []Entry{{Job: job}}
	serviceFor(t, p, account, transport.VerbCreate).Submit(t.Context(), Request{}, entries)
	entries[0].Acknowledge()
	return entries[0]
}

func wantAnswer(t *testing.T, p *endpoint.Producer, job protocol.Job, id string) {
	t.Helper()
	if e := submitUnique(t, p, "ana", job); e.Err != nil || e.Job.MessageID != id {
		t.Fatalf("%s was answered with %s and %v, want %s", job.MessageID, e.Job.MessageID, e.Err, id)
	}
}

// unsureQueue can fail a write that it has made, after which the producer loads it again.
type unsureQueue struct {
	*memory.Queue
	failNext atomic.Bool
}

func (q *unsureQueue) Apply(ctx context.Context, epoch queue.Epoch, batch queue.Batch) (queue.Result, error) {
	result, err := q.Queue.Apply(ctx, epoch, batch)
	if q.failNext.Swap(false) {
		return queue.Result{}, errors.New("the answer was lost")
	}
	return result, err
}

// uniqueWorld has a producer, prefetching workers and a ledger whose times come from a counter.
type uniqueWorld struct {
	queue    *unsureQueue
	producer atomic.Pointer[endpoint.Producer]
	clock    atomic.Int64

	mu        sync.Mutex
	calls     []uniqueCall
	lastRuns  map[string]uniqueCall
	cancelled map[string]int64 // when the cancellation was answered, or 0
}

// uniqueCall is an answered call or a run. Its content names the account too.
type uniqueCall struct {
	began       int64
	id, content string
}

func (w *uniqueWorld) startProducer(t *testing.T) (stop func()) {
	p := endpoint.NewProducer(producerOptions(w.queue))
	w.producer.Store(p)
	return start(t, p.Run)
}

func (w *uniqueWorld) startWorker(t *testing.T, uid string) (stop func()) {
	config := delivery.DefaultConsumerConfig()
	config.Concurrency = 1
	config.Window = 3
	worker := endpoint.NewWorker(endpoint.WorkerOptions{
		Config: config, Incarnation: protocol.Incarnation{PodUID: uid, BootNonce: endpoint.CryptoRandom{}.ID()},
		Flows: []endpoint.Source{{Handler: endpoint.HandlerFunc(w.handle), Dial: func(ctx context.Context) (endpoint.Stream, error) {
			return w.producer.Load().Direct(delivery.Worker{PodUID: uid})(ctx)
		}}},
	})
	worker.SetAppReady(true)
	return start(t, worker.Run)
}

func (w *uniqueWorld) handle(ctx context.Context, d protocol.Delivery) endpoint.Result {
	run := uniqueCall{began: w.clock.Add(1), id: d.Job.MessageID, content: d.Job.MessageID[:1] + string(d.Job.Payload)}
	w.mu.Lock()
	w.lastRuns[run.id] = run
	w.mu.Unlock()
	select {
	case <-time.After(time.Duration(run.began%5) * 30 * time.Millisecond):
	case <-ctx.Done():
	}
	if run.began%11 == 0 {
		return endpoint.Result{Outcome: protocol.Nacked}
	}
	return endpoint.Result{Outcome: protocol.Confirmed}
}

// call submits a job until it has an answer that is not lost, and may then cancel it.
func (w *uniqueWorld) call(t *testing.T, random *rand.Rand) {
	account, began := []string{"a", "b"}[random.IntN(2)], w.clock.Add(1)
	doc := random.IntN(3)
	job := keyedJob(fmt.Sprint(account, began), []string{"", "", "key"}[doc], fmt.Sprint(doc))
	e := submitUnique(t, w.producer.Load(), account, job)
	for e.Err != nil || random.IntN(10) == 0 {
		<-time.After(50 * time.Millisecond)
		e = submitUnique(t, w.producer.Load(), account, job)
	}
	id, cancels := e.Job.MessageID, random.IntN(20) == 0
	w.mu.Lock()
	w.calls = append(w.calls, uniqueCall{began, id, account + string(job.Payload)})
	_, repeated := w.cancelled[id]
	if cancels && !repeated {
		w.cancelled[id] = 0
	}
	w.mu.Unlock()
	if !cancels || repeated {
		return
	}
	done, err := w.producer.Load().Cancel(t.Context(), queue.JobRef{MessageID: id, StoreSeq: e.Stored.StoreSeq}, "")
	if err == nil && done.Status == queue.StatusCancelled {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.cancelled[id] = w.clock.Add(1)
	}
}

// cancelledLater reports whether a job was cancelled that may have superseded the call's.
func (w *uniqueWorld) cancelledLater(call uniqueCall) bool {
	return slices.ContainsFunc(w.calls, func(other uniqueCall) bool {
		return other.content == call.content && w.cancelled[other.id] > call.began
	})
}

func (w *uniqueWorld) ranAfter(call uniqueCall) bool {
	for _, run := range w.lastRuns {
		if run.content == call.content && run.began > call.began {
			return true
		}
	}
	return false
}

func (w *uniqueWorld) check(t *testing.T) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, call := range w.calls {
		run, ran := w.lastRuns[call.id]
		cancelledAt, cancelled := w.cancelled[call.id]
		switch {
		case cancelledAt != 0 && cancelledAt < call.began:
			t.Errorf("%+v got a job that was cancelled at %d", call, cancelledAt)
		case !cancelled && !w.ranAfter(call) && !w.cancelledLater(call):
			t.Errorf("%+v was followed by no run", call)
		case ran && run.content != call.content:
			t.Errorf("%+v got a job that ran as %+v", call, run)
		}
	}
	if len(w.lastRuns) > len(w.calls)*3/4 {
		t.Errorf("%d calls made %d jobs, so few were merged", len(w.calls), len(w.lastRuns))
	}
}

func TestEveryUniqueCallIsFollowedByARun(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				w := &uniqueWorld{queue: &unsureQueue{Queue: memoryQueue(t)}, lastRuns: map[string]uniqueCall{}, cancelled: map[string]int64{}}
				stopProducer, stopWorker := w.startProducer(t), w.startWorker(t, "first")
				w.startWorker(t, "steady")
				var callers sync.WaitGroup
				for caller := range uint64(6) {
					random := rand.New(rand.NewPCG(seed, caller+1))
					callers.Go(func() {
						for range 100 {
							<-time.After(time.Duration(random.IntN(4)) * 20 * time.Millisecond)
							w.call(t, random)
						}
					})
				}
				random := rand.New(rand.NewPCG(seed, 0))
				for fault := range 5 {
					<-time.After(500 * time.Millisecond)
					switch random.IntN(3) {
					case 0:
						w.queue.failNext.Store(true)
					case 1:
						stopWorker()
						stopWorker = w.startWorker(t, fmt.Sprint("worker", fault))
					default:
						stopProducer()
						stopProducer = w.startProducer(t)
					}
				}
				callers.Wait()
				<-time.After(3 * time.Minute)
				w.check(t)
			})
		})
	}
}

func TestUniqueJobsMergeBehindALargeBacklog(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		options := producerOptions(memoryQueue(t))
		options.Config.MaxMemoryBytes = 1 << 20
		p := endpoint.NewProducer(options)
		start(t, p.Run)
		for n := range 300 {
			id := fmt.Sprint(n)
			wantAnswer(t, p, keyedJob(id, "", fmt.Sprintf("x%8192d", n)), id)
		}
		for _, key := range []string{"", "key"} {
			wantAnswer(t, p, keyedJob("first"+key, key, "7"), "first"+key)
			for range 2 {
				<-time.After(time.Minute) // idle jobs with options are packed
				wantAnswer(t, p, keyedJob("later", key, "7"), "first"+key)
			}
		}
	})
}

func TestASlowUniqueStoreHoldsUpOnlyEqualCalls(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		p := endpoint.NewProducer(producerOptions(memoryQueue(t)))
		start(t, p.Run)
		slow := namedJob("slow", "7", "x")
		name := endpoint.UniqueName(slow, serviceFor(t, p, "ana", transport.VerbCreate).Caller.Owner())
		unlock, err := p.LockUnique(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		wantAnswer(t, p, namedJob("other", "8", "x"), "other")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		entries := []Entry{{Job: slow}}
		if serviceFor(t, p, "ana", transport.VerbCreate).Submit(ctx, Request{}, entries); !errors.Is(entries[0].Err, context.DeadlineExceeded) {
			t.Errorf("an equal call ended with %v, want its context's error", entries[0].Err)
		}
		unlock()
		wantAnswer(t, p, slow, "slow")
	})
}

func namedJob(id, name, payload string, headers ...string) protocol.Job {
	job := protocol.Job{MessageID: id, Payload: []byte(payload), Headers: map[string]string{protocol.HeaderUnique: protocol.UniqueNamePrefix + name}}
	for pair := range slices.Chunk(headers, 2) {
		job.Headers[pair[0]] = pair[1]
	}
	return job
}

func TestWhatAUniqueNameCovers(t *testing.T) {
	job := func(option, payload string, headers ...string) protocol.Job {
		return namedJob("id", "", payload, append(headers, protocol.HeaderUnique, option)...)
	}
	const object = `{"a":1,"b":9007199254740993}`
	for what, c := range map[string]struct {
		first, second protocol.Job
		equal         bool
	}{
		"the form of JSON":    {job("true", object), job("true", `{ "b": 9007199254740993, "\u0061": 1.0 }`), true},
		"a large integer":     {job("true", object), job("true", `{"a":1,"b":9007199254740992}`), false},
		"the key":             {job("true", object), job("true", object, protocol.HeaderKey, "tenant"), false},
		"the key's spelling":  {job("true", object, "ce-workpullingkey", "k"), job("true", object, protocol.HeaderKey, "k"), true},
		"other options":       {job("true", object), job("true", object, protocol.HeaderDelay, "5", protocol.HeaderPriority, "low"), true},
		"a named job's rest":  {job("name=x", "1"), job("name=x", "2", protocol.HeaderPriority, "low"), true},
		"a named job's key":   {job("name=x", "1", protocol.HeaderKey, "a"), job("name=x", "1", protocol.HeaderKey, "b"), false},
		"a named job's task":  {job("name=x", "1"), job("name=x", "1", "ce-type", "other"), false},
		"a name that is true": {job("true", object), job("name=true", object), false},
	} {
		if equal := endpoint.UniqueName(c.first, "ana") == endpoint.UniqueName(c.second, "ana"); equal != c.equal {
			t.Errorf("%s: the names are equal: %t", what, equal)
		}
		if endpoint.UniqueName(c.first, "ana") == endpoint.UniqueName(c.first, "bob") {
			t.Errorf("%s: two owners share a name", what)
		}
	}
}

func TestANameHasOneWaitingJobAcrossRestarts(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		q := memoryQueue(t)
		p := endpoint.NewProducer(producerOptions(q))
		stop := start(t, p.Run)
		synctest.Wait()
		wantAnswer(t, p, namedJob("first", "7", "draft", protocol.HeaderDelay, "1h"), "first")
		due := time.Now().Add(time.Hour)
		stop()
		p = endpoint.NewProducer(producerOptions(q))
		start(t, p.Run)
		synctest.Wait()
		waited := make(chan endpoint.Settled, 1)
		go func() {
			settled, _ := p.Wait(t.Context(), queue.JobRef{MessageID: "first", StoreSeq: 1})
			waited <- settled
		}()
		<-time.After(time.Minute)
		wantAnswer(t, p, namedJob("second", "7", "final", protocol.HeaderDelay, "1h"), "first")
		wantAnswer(t, p, namedJob("first", "7", "draft", protocol.HeaderDelay, "1h"), "first")
		synctest.Wait()

		details, _ := p.Inspect(t.Context(), "first")
		job, _ := p.ReadJob(t.Context(), details.StoreSeq)
		stats, _ := p.Stats(t.Context())
		got := []any{string(job.Payload), details.Schedule.NotBefore.Equal(due), details.Schedule.Place, stats.Jobs.Scheduled, stats.Cancelled, len(waited)}
		if want := []any{"final", true, int64(1), 1, uint64(0), 0}; !slices.Equal(got, want) {
			t.Errorf("payload, first start, place, waiting jobs, cancellations, ended waits: %v, want %v", got, want)
		}
		if _, err := p.Cancel(t.Context(), details.JobRef, ""); err != nil || !(<-waited).Cancelled {
			t.Errorf("the wait did not follow the job to its cancellation: %v", err)
		}
	})
}

func TestADeposedProducerMergesNothing(t *testing.T) {
	testkit.Long(t)
	server := testpostgres.Start(t)
	options := postgres.Options{ConnString: server.URL(server.Database(t)), FlowUID: "flow", DeduplicationWindow: time.Hour}
	var queues [2]*postgres.Queue
	for n := range queues {
		q, err := postgres.New(t.Context(), options)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = q.Close() })
		queues[n] = q
	}
	owner := producerOptions(queues[0])
	owner.Shared = true
	owner.CreditWait = time.Minute
	owner.Config.Deadline = time.Hour // so that no periodic confirmation reveals the takeover
	p := endpoint.NewProducer(owner)
	start(t, p.Run)
	wantAnswer(t, p, keyedJob("first", "", "7"), "first")
	wantAnswer(t, p, keyedJob("second", "", "7"), "first")
	testkit.Eventually(t, "the acknowledgement is written", func() bool {
		state, err := p.Lookup(t.Context(), "first")
		return err == nil && state.Accepted
	})

	if _, _, err := queues[1].Load(t.Context(), "successor", func(queue.Row) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if e := submitUnique(t, p, "ana", keyedJob("third", "", "7")); !errors.Is(e.Err, endpoint.ErrUnavailable) {
		t.Errorf("a deposed producer answered with %s and %v", e.Job.MessageID, e.Err)
	}
}
