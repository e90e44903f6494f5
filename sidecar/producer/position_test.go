package producer_test

import (
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
	"github.com/workpulling/workpulling/sidecar/producer/position"
)

// resume changes the nonce once, and expects the flow to run and to report the loss, if any.
func (p *pod) resume(backlog int64, missing string) {
	p.t.Helper()
	p.configure(func(d *runtimeconfig.Producer) { d.RecoverNonce++ })
	p.awaitBacklog(backlog)
	if got := p.operator.stats().GetLastLoss().GetMessage(); !strings.Contains(got, missing) || missing == "" && got != "" {
		p.t.Errorf("the reported loss is %q, want %q", got, missing)
	}
}

func (p *pod) savedPosition() string {
	raw, _ := os.ReadFile(filepath.Join(filepath.Dir(p.options.HaltFile), position.FileName))
	return string(raw)
}

func TestAbsentQueueIsCreatedOnlyAfterTheNonceChanges(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server := postgrestest.Start(t)
	for name, tc := range map[string]struct{ newPods, restore bool }{
		"running producer, restored": {restore: true},
		"running producer, accepted": {},
		"new pods, restored":         {newPods: true, restore: true},
		"new pods, accepted":         {newPods: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			database := server.Database(t)
			c := newReplicas(t, 3)
			c.connectAll(server.URL(database))
			for _, p := range c.members {
				p.document.Replicas = 1 // none lingers at its end
			}
			p := c.members[0]
			p.start()
			p.store("1", "2")
			if tc.newPods {
				must(t, p.stop())
			}
			must(t, server.Exec(t.Context(), database, "ALTER SCHEMA workpulling RENAME TO backup"))
			if tc.newPods {
				standby := c.members[2]
				p = c.members[1]
				p.document.Position = &runtimeconfig.QueuePosition{Used: true}
				standby.document.Position = p.document.Position
				p.launch()
				p.awaitRegression("nothing was created")
				standby.start()
				must(t, standby.stop())
				p.document.Position = &runtimeconfig.QueuePosition{LastSequence: 2}
			}
			p.until("the flow fails", func() bool { return p.operator.stats().GetState() == runtimeconfig.StateFailed })
			if tc.restore { // fails if a producer has created the schema
				must(t, server.Exec(t.Context(), database, "ALTER SCHEMA backup RENAME TO workpulling"))
				p.resume(2, "")
			} else {
				p.resume(0, "sequences 1 to 2")
			}
			p.store("3")
		})
	}
}

func TestFailoverThatLosesACancellationHaltsTheFlow(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, name := range []string{"running", "restart", "standby", "nothing lost"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			primary := postgrestest.Start(t)
			proxy := transporttest.NewProxy(t, primary.Address())
			c := newReplicas(t, 2)
			c.connectAll(postgrestest.URLAt(proxy.Address(), primary.Database(t)))
			p, standby := c.members[0], c.members[1]
			p.document.Replicas, standby.document.Replicas = 1, 1
			p.start()
			p.store("1")
			cancel := p.storeToCancel("2")
			if name == "nothing lost" {
				cancel()
			}
			replica := primary.Standby(t)
			replica.Promote(t)
			if name != "nothing lost" {
				cancel()
			}
			if name == "standby" {
				standby.start()
				p.until("the standby has seen the queue", func() bool { return standby.savedPosition() != "" })
			}
			must(t, primary.Kill())
			if name == "restart" || name == "standby" {
				must(t, p.stop())
			}
			proxy.Retarget(replica.Address())
			switch name {
			case "nothing lost":
				p.store("3")
				p.awaitBacklog(2)
				return
			case "restart":
				p.options.Incarnation.BootNonce = "second boot"
				p.launch()
			case "standby":
				p = standby
			}
			p.awaitRegression("recent changes")
			p.resume(2, "recent changes")
		})
	}
}

// storeToCancel stores a job and returns a function that cancels it.
func (p *pod) storeToCancel(key string) func() {
	p.t.Helper()
	p.store(key)
	_, body := p.submit(key, "")
	var job struct{ ID string }
	must(p.t, json.Unmarshal([]byte(body), &job))
	return func() {
		if status, answer := p.backupRequest(http.MethodDelete, "jobs/"+url.PathEscape(job.ID), ""); status != http.StatusOK {
			p.t.Fatalf("cancelling %s: %d %s", body, status, answer)
		}
	}
}

func TestLocalQueueThatLostACancellationHaltsTheFlow(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.start()
	cancel := p.storeToCancel("1")
	older := t.TempDir()
	must(t, os.CopyFS(older, os.DirFS(p.options.DataDir)))
	cancel()
	must(t, p.stop())
	p.options.DataDir = older
	p.launch()
	p.awaitRegression("recent changes")
	p.resume(1, "recent changes")
}

func TestAnIdleLeaderReportsThatItsDatabaseIsDown(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server := postgrestest.Start(t)
	c := newReplicas(t, 1)
	c.connectAll(server.URL(server.Database(t)))
	p := c.members[0]
	p.start()
	p.awaitBacklog(0)
	must(t, server.Kill())
	p.until("the queue is unavailable", func() bool { return !p.operator.stats().GetQueueAvailable() })
}
