//go:build integration

package scale

import (
	"flag"
	"fmt"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
)

var (
	flows      = flag.Int("flows", 100, "flows, each with a pool of its own")
	workers    = flag.Int("workers", 10, "workers of each pool")
	namespaces = flag.Int("namespaces", 4, "namespaces that they are spread over")
	patience   = flag.Duration("patience", 5*time.Minute, "how long each step may take")
	elects     = flag.Bool("leader-election", false, "whether the operator elects a leader, and ends where an overloaded API server does not let it renew its Lease")
	restarts   = flag.Bool("restart", true, "whether the operator is also measured at rest and through a restart")
	watched    = flag.Duration("watched", time.Minute, "how long writes are counted at rest")
)

const (
	// statusInterval is more than the operator lets changed counts wait.
	statusInterval = 12 * time.Second
	// trailing is more than the operator lets any other change of a status wait.
	trailing = 3 * time.Second
	// killed are the workers that are killed at once.
	killed = 10
)

// The names of the phases.
const (
	phaseCreate  = "create"
	phaseAdd     = "add a tenth"
	phaseRemove  = "remove a tenth"
	phaseKill    = "kill ten"
	phaseIdle    = "idle"
	phaseRestart = "start a new operator"
)

// usual is the size for which limits are stated.
var usual = size{flows: 100, workers: 10, namespaces: 4}

// limit is what a phase of the usual size may cost.
type limit struct {
	took, cpu, p99   time.Duration // p99 is that of reconciles of pools
	writes, requests int
}

// stated are the limits of the phases. Machines that do other things as well get ten times the time.
// The counts allow for a machine so slow that no two changes of a status share a write.
var stated = map[string]limit{
	phaseCreate:  {took: 50 * time.Second, cpu: 6 * time.Second, p99: 10 * time.Second, writes: 5000, requests: 6500},
	phaseAdd:     {took: 15 * time.Second, cpu: 3 * time.Second, p99: 2 * time.Second, writes: 800, requests: 950},
	phaseRemove:  {took: 15 * time.Second, cpu: 5 * time.Second, p99: 2 * time.Second, writes: 700, requests: 950},
	phaseKill:    {took: 2 * time.Second, cpu: time.Second, p99: time.Second, writes: 150, requests: 200},
	phaseIdle:    {took: time.Minute, cpu: 2 * time.Second, p99: time.Second, requests: 130},
	phaseRestart: {took: 15 * time.Second, cpu: 4 * time.Second, p99: 3 * time.Second, requests: 900},
}

// hold compares the phases with what is stated of them.
func (m *meter) hold() {
	m.t.Helper()
	const slack = 10
	for _, p := range m.phases {
		l := stated[p.name]
		for what, pair := range map[string][2]float64{
			"seconds":                {p.took.Seconds(), slack * l.took.Seconds()},
			"seconds of CPU time":    {p.parts["operator"].cpu.Seconds(), slack * l.cpu.Seconds()},
			"seconds of a reconcile": {p.p99.Seconds(), slack * l.p99.Seconds()},
			"writes":                 {float64(len(p.writes)), float64(l.writes)},
			"requests":               {float64(len(p.requests)), float64(l.requests)},
		} {
			if pair[0] > pair[1] {
				m.t.Errorf("%s: %.1f %s, more than %.1f", p.name, pair[0], what, pair[1])
			}
		}
	}
}

// TestAThousandWorkers measures an operator of many flows and workers, from their creation on. At
// any size the operator must write nothing at rest and stay inside the chart's memory limit.
func TestAThousandWorkers(t *testing.T) {
	// The simulated nodes share the CPU with what is measured.
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	s := size{flows: *flows, workers: *workers, namespaces: *namespaces}
	var ours, theirs []phase
	t.Run("pools", func(t *testing.T) { ours = measurePools(t, s) })
	if *deployments {
		t.Run("deployments", func(t *testing.T) { theirs = measureDeployments(t, s) })
		t.Log(compare(ours, theirs))
	}
	t.Logf("the operator's peak memory: %.0f MiB of the chart's %.0f MiB", peak(ours)/mebibyte, chartLimit(t)/mebibyte)
	if peak(ours) > chartLimit(t) {
		t.Error("the operator exceeded the chart's memory limit")
	}
}

func measurePools(t *testing.T, s size) []phase {
	t.Helper()
	b := newBed(t)
	b.startOperator()
	m := &meter{bed: b, of: b.byOperator, profiler: newProfiler(b, "pools")}
	m.awaitScrape("starting", func(scrape) string { return "" })
	m.lifecycle(s, b, &v1alpha1.WorkerPool{})
	if *restarts {
		m.restAndRestart(s)
	}
	m.report()
	if s == usual {
		m.hold()
	}
	return m.phases
}

// restAndRestart measures the phases in which the operator must write nothing.
func (m *meter) restAndRestart(s size) {
	t, b := m.t, m.bed
	t.Helper()
	b.rest(m.of, time.Time{}, statusInterval)
	idle := m.phase(phaseIdle, 0, func() { <-time.After(*watched) })
	b.operator.stop()
	b.operator, m.last = nil, nil
	restart := m.phase(phaseRestart, statusInterval, func() {
		b.startOperator()
		m.awaitScrape(phaseRestart, func(now scrape) string {
			connected := now.sum("workpulling_operator_flow_connected")
			ready := now.sum("workpulling_operator_pool_workers", "state", "ready")
			if int(connected) == s.flows && int(ready) == s.all() {
				return ""
			}
			return fmt.Sprintf("%v flows report, %v workers are known as ready", connected, ready)
		})
		m.last = nil // the phase has all reconciles of this process
	})
	for _, p := range []phase{idle, restart} {
		if len(p.writes) != 0 {
			t.Errorf("%s: %d writes, want none:\n%s", p.name, len(p.writes), sortedCounts(p.writes))
		}
	}
	if lack := b.unready(s.workers); lack != "" {
		t.Errorf("after the restart %s", lack)
	}
}

// workload is pools with their flows, or Deployments.
type workload interface {
	populate(size)
	unready(replicas int) string
}

// lifecycle measures the phases that pools and Deployments have in common. kind is an empty object
// of the type that is scaled.
func (m *meter) lifecycle(s size, w workload, kind client.Object) {
	m.t.Helper()
	reach := func(name string, replicas int, change func()) {
		m.phase(name, trailing, func() {
			change()
			m.await(name, *patience, func() string { return w.unready(replicas) })
		})
	}
	more := s.workers + max(s.workers/10, 1)
	reach(phaseCreate, s.workers, func() { w.populate(s) })
	reach(phaseAdd, more, func() { m.scale(kind, more) })
	reach(phaseRemove, s.workers, func() { m.scale(kind, s.workers) })
	reach(phaseKill, s.workers, m.kill)
}

// kill deletes some workers by force, and waits until others run in their place.
func (m *meter) kill() {
	m.t.Helper()
	before := m.workers()
	gone := map[types.UID]bool{}
	for _, pod := range before[:killed] {
		gone[pod.UID] = true
		must(m.t, m.env.Client.Delete(m.t.Context(), &corev1.Pod{ObjectMeta: *pod.ObjectMeta.DeepCopy()}, client.GracePeriodSeconds(0)))
	}
	m.await(phaseKill, *patience, func() string {
		ready := slices.DeleteFunc(m.workers(), func(pod corev1.Pod) bool { return gone[pod.UID] || !podhealth.IsReady(&pod) })
		if len(ready) < len(before) {
			return fmt.Sprintf("%d of %d workers are ready", len(ready), len(before))
		}
		return ""
	})
}
