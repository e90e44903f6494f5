package producer_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (p *pod) store(keys ...string) {
	p.t.Helper()
	for _, key := range keys {
		p.until("job "+key+" is stored", func() bool {
			status, _ := p.submit(key, "")
			return status == http.StatusCreated || status == http.StatusOK
		})
	}
}

func (p *pod) awaitBacklog(jobs int64) {
	p.t.Helper()
	p.until(fmt.Sprintf("the flow runs with %d jobs", jobs), func() bool {
		s := p.operator.stats()
		return s.GetState() == runtimeconfig.StateRunning && s.GetBacklogJobs() == jobs
	})
}

func (p *pod) awaitRegression(missing string) {
	p.t.Helper()
	p.until("the flow fails", func() bool { return p.operator.stats().GetState() == runtimeconfig.StateFailed })
	if s := p.operator.stats(); s.GetFailureCode() != runtimeconfig.FailureRegressed || !strings.Contains(s.GetFailureReason(), missing) {
		p.t.Fatalf("failure %q: %s; want a regression of %s", s.GetFailureCode(), s.GetFailureReason(), missing)
	}
	if status, body := p.backupRequest(http.MethodGet, "export", ""); status != http.StatusConflict || !strings.Contains(body, missing) {
		p.t.Errorf("export: %d %s; want a refusal that names %s", status, body, missing)
	}
}

func TestFailoverToLaggingReplicaHaltsTheFlow(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, run := range map[string]func(first, second *pod, failOver func()) *pod{
		"running": func(first, _ *pod, failOver func()) *pod {
			failOver()
			return first
		},
		"restart": func(first, _ *pod, failOver func()) *pod {
			must(first.t, first.stop())
			failOver()
			first.options.Incarnation.BootNonce = "second boot"
			first.launch()
			return first
		},
		"takeover": func(first, second *pod, failOver func()) *pod {
			second.operator.mu.Lock()
			second.operator.watermark = first.operator.stats().GetWatermark()
			second.operator.mu.Unlock()
			must(first.t, first.stop())
			failOver()
			second.launch()
			return second
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			primary := postgrestest.Start(t)
			database := primary.Database(t)
			c := newReplicas(t, 2)
			proxy := transporttest.NewProxy(t, primary.Address())
			c.connectAll(postgrestest.URLAt(proxy.Address(), database))
			first := c.members[0]
			first.document.Replicas, c.members[1].document.Replicas = 1, 1 // neither lingers at its end
			// This heartbeat leaves a second between queries, after which the pool replaces a dead connection silently.
			first.document.HeartbeatSec, first.document.DeadlineSec = 8, 32
			first.start()
			first.store("1", "2")
			replica := primary.Standby(t)
			replica.Promote(t)
			first.store("3", "4", "5")
			first.awaitBacklog(5)

			p := run(first, c.members[1], func() { // so quick that the producer may see no error
				proxy.Retarget(replica.Address())
				must(t, primary.Kill())
			})
			p.awaitRegression("sequences 3 to 5")
			p.resume(2, "sequences 3 to 5")
			p.store("3")
			p.awaitBacklog(3)
		})
	}
}

// restartingServer is a connection whose server can restart without an error. It counts the writes.
type restartingServer struct {
	*connection
	started, writes atomic.Int64
}

func (s *restartingServer) ServerStart() time.Time { return time.Unix(s.started.Load(), 0) }

func (s *restartingServer) Apply(ctx context.Context, epoch queue.Epoch, batch queue.Batch) (queue.Result, error) {
	s.writes.Add(1)
	return s.connection.Apply(ctx, epoch, batch)
}

func TestIdleFlowWritesAfterASilentRestartOfItsDatabase(t *testing.T) {
	t.Parallel()
	c := newReplicas(t, 1)
	p, server := c.members[0], &restartingServer{connection: c.connections[0]}
	p.options.OpenQueue = func(context.Context, time.Duration) (queue.FeatureQueue, error) { return server, nil }
	p.start()
	c.active()
	for range 2 { // a write of the start cannot satisfy both rounds
		before := server.writes.Load()
		server.started.Add(1)
		p.until("the flow checks its queue with a write", func() bool { return server.writes.Load() > before })
	}
}

func TestOlderCopyOfLocalQueueHaltsTheFlow(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.start()
	p.store("1")
	must(t, p.stop())
	older := t.TempDir()
	must(t, os.CopyFS(older, os.DirFS(p.options.DataDir)))
	p.start()
	p.store("2", "3")
	must(t, p.stop())

	p.options.DataDir = older
	p.launch()
	p.awaitRegression("sequences 2 to 3")
	must(t, p.stop())

	p.operator = newOperator(t, p.authority) // one that has no report of the failure
	p.document.OperatorAddress = p.operator.address
	p.launch()
	p.awaitRegression("sequences 2 to 3")
	p.resume(1, "sequences 2 to 3")
}
