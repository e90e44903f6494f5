package scalemetrics

import (
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
)

var noon = time.Unix(1_000_000, 0)

// stage builds a World in the namespace shop.
type stage struct {
	world   World
	reports map[types.NamespacedName]flowstats.Snapshot
}

func newStage() *stage {
	s := &stage{reports: map[types.NamespacedName]flowstats.Snapshot{}}
	s.world = World{Now: noon, Draining: map[string]bool{"evicted": false}, Report: func(key types.NamespacedName) (flowstats.Snapshot, bool) {
		report, found := s.reports[key]
		return report, found
	}}
	return s
}

func uidOf(name string) types.UID { return types.UID(name + "-uid") }

func flowOf(name string) autoscale.Subject {
	return autoscale.Subject{Kind: autoscale.Flow, Namespace: "shop", Name: name}
}
func poolOf(name string) autoscale.Subject {
	return autoscale.Subject{Kind: autoscale.Pool, Namespace: "shop", Name: name}
}

func keyOf(name string) types.NamespacedName {
	return types.NamespacedName{Namespace: "shop", Name: name}
}

// flow adds a flow whose producer has not reported.
func (s *stage) flow(name string, edits ...func(*v1alpha1.WorkPullingFlow)) *stage {
	flow := builders.MakeFlow(name, "shop").UID(uidOf(name)).Obj()
	for _, edit := range edits {
		edit(flow)
	}
	s.world.Flows = append(s.world.Flows, *flow)
	return s
}

// reports adds a flow and what its producer has just reported.
func (s *stage) reported(name string, backlog int64, workers []*protocolv1.BoundWorker, edits ...func(*flowstats.Snapshot)) *stage {
	stats := &protocolv1.FlowStats{
		FlowUid: string(uidOf(name)), State: runtimeconfig.StateRunning, BacklogJobs: backlog, OldestBacklogAgeSeconds: 7 * min(backlog, 1), Workers: workers,
	}
	for _, w := range workers {
		stats.InFlight += int64(w.InFlight)
	}
	report := flowstats.Snapshot{Connected: true, At: noon, Stats: stats}
	for _, edit := range edits {
		edit(&report)
	}
	s.reports[keyOf(name)] = report
	return s.flow(name)
}

// pool adds a pool with so many slots a worker.
func (s *stage) pool(name string, slots int32, flows []string, edits ...func(*v1alpha1.WorkerPool)) *stage {
	pool := builders.MakePool(name, "shop", "").Flows(flows...).Concurrency(slots).UID(uidOf(name)).Obj()
	for _, edit := range edits {
		edit(pool)
	}
	s.world.Pools = append(s.world.Pools, *pool)
	return s
}

// holding are n workers of a pool, each with as many jobs.
func holding(pool string, n int, jobs, started int32) (workers []*protocolv1.BoundWorker) {
	for range n {
		workers = append(workers, &protocolv1.BoundWorker{Pool: pool, InFlight: jobs, Started: started})
	}
	return workers
}

func draining(workers []*protocolv1.BoundWorker) []*protocolv1.BoundWorker {
	for _, w := range workers {
		w.Draining = true
	}
	return workers
}

// wanting makes the report that of a producer which knows what its keys and limits allow.
func wanting(slots, blocked int64) func(*flowstats.Snapshot) {
	return func(s *flowstats.Snapshot) {
		s.Stats.Jobs = &protocolv1.JobCounts{WantedSlots: slots, Blocked: blocked}
	}
}

func state(name string) func(*flowstats.Snapshot) {
	return func(s *flowstats.Snapshot) { s.Stats.State = name }
}
