package producer_test

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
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
			primary := postgrestest.Start(t)
			database := primary.Database(t)
			c := newReplicas(t, 2)
			c.connectAll(primary.URL(database))
			first := c.members[0]
			first.document.Replicas, c.members[1].document.Replicas = 1, 1 // neither lingers at its end
			first.start()
			first.store("1", "2")
			replica := primary.Standby(t)
			replica.Promote(t)
			must(t, replica.Kill())
			first.store("3", "4", "5")
			first.awaitBacklog(5)

			p := run(first, c.members[1], func() {
				must(t, primary.Kill())
				replica.Port = primary.Port
				must(t, replica.Run())
			})
			p.awaitRegression("sequences 3 to 5")
			p.configure(func(d *runtimeconfig.Producer) { d.RecoverNonce++ })
			p.store("3")
			p.awaitBacklog(3)
		})
	}
}

func TestOlderCopyOfLocalQueueHaltsTheFlow(t *testing.T) {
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
	p.configure(func(d *runtimeconfig.Producer) { d.RecoverNonce++ })
	p.awaitBacklog(1)
}
