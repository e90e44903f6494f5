package scalemetrics

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

var (
	flowNames = []string{"a", "b", "c"}
	poolNames = []string{"x", "y", "z"}
)

func drawWorld(t *rapid.T) *stage {
	s := newStage()
	workers := rapid.Custom(func(t *rapid.T) *protocolv1.BoundWorker {
		held := rapid.Int32Range(0, 60).Draw(t, "held")
		return &protocolv1.BoundWorker{
			Pool: rapid.SampledFrom(append(poolNames, "gone")).Draw(t, "of"), InFlight: held, Started: rapid.Int32Range(0, held).Draw(t, "started"),
			Draining: rapid.Bool().Draw(t, "draining"),
		}
	})
	for _, name := range flowNames {
		if rapid.IntRange(0, 9).Draw(t, "is there") == 0 {
			continue
		}
		s.reported(name, rapid.Int64Range(0, 200).Draw(t, "backlog"), rapid.SliceOfN(workers, 0, 6).Draw(t, "workers"),
			state(rapid.SampledFrom([]string{runtimeconfig.StateRunning, runtimeconfig.StateRunning, runtimeconfig.StateRunning, runtimeconfig.StateSuspended, runtimeconfig.StateDraining, runtimeconfig.StateLoading}).Draw(t, "state")),
			func(r *flowstats.Snapshot) { r.Connected = rapid.IntRange(0, 9).Draw(t, "connected") > 0 })
	}
	for _, name := range poolNames {
		s.pool(name, rapid.Int32Range(1, 8).Draw(t, "slots"), rapid.SliceOfNDistinct(rapid.SampledFrom(flowNames), 1, 3, rapid.ID).Draw(t, "flows"),
			func(p *v1alpha1.WorkerPool) {
				if rapid.IntRange(0, 5).Draw(t, "deleting") == 0 {
					deleting(p)
				}
			})
	}
	return s
}

// Whatever is reported: a pool is known if what it depends on is; the parts of a flow's pools make up all that waits, and hardly more; and the
// workers that are asked for have a slot for each job and none to spare.
func TestProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := drawWorld(t)
		got := s.world.Snapshot()
		parts, takers := map[string]int64{}, map[string]int64{}
		for i := range s.world.Pools {
			pool := &s.world.Pools[i]
			n, slots := got[poolOf(pool.Name)], int64(pool.Spec.Concurrency)
			known, exists, waiting := true, false, int64(0)
			for _, name := range pool.Spec.Flows {
				flow, found := got[flowOf(name)]
				exists = exists || found
				known = known && flow.Unknown == ""
				if found && flow.Unknown == "" && pool.DeletionTimestamp == nil && s.reports[keyOf(name)].Stats.State != runtimeconfig.StateSuspended {
					waiting += flow.Backlog
					takers[name]++
				}
			}
			if (n.Unknown == "") != (known && exists) {
				t.Fatalf("pool %s is unknown for %q; its flows are known: %v, there: %v", pool.Name, n.Unknown, known, exists)
			}
			if n.Unknown != "" && (n.Backlog != 0 || n.InFlight != 0 || n.OldestAge != 0) {
				t.Fatalf("pool %s has numbers that are not known: %+v", pool.Name, n)
			}
			if n.Unknown != "" {
				continue
			}
			if n.Backlog > waiting || (n.Backlog == 0) != (waiting == 0) {
				t.Fatalf("pool %s has a part of %d in the %d that wait for it", pool.Name, n.Backlog, waiting)
			}
			if n.Desired*slots > n.Backlog+n.InFlight+slots-1 || n.Desired*slots < n.Backlog {
				t.Fatalf("pool %s of %d slots wants %d workers: %+v", pool.Name, slots, n.Desired, n)
			}
			if n.Backlog > 0 && n.Desired == 0 {
				t.Fatalf("pool %s is not woken: %+v", pool.Name, n)
			}
			if len(pool.Spec.Flows) == 1 {
				parts[pool.Spec.Flows[0]] += n.Backlog
			}
		}
		for _, name := range flowNames {
			only := int64(0) // the pools that pull from this flow alone and take a part
			for i := range s.world.Pools {
				if p := &s.world.Pools[i]; len(p.Spec.Flows) == 1 && p.Spec.Flows[0] == name && p.DeletionTimestamp == nil {
					only++
				}
			}
			if flow := got[flowOf(name)]; takers[name] > 0 && only == takers[name] && (parts[name] < flow.Backlog || parts[name] >= flow.Backlog+only) {
				t.Fatalf("the %d pools of flow %s have %d of the %d that wait", only, name, parts[name], flow.Backlog)
			}
		}
	})
}

// A flow without scheduled or blocked jobs wants a slot for each job, and is scaled as in the first release.
func TestWantedSlotsChangeNothingForPlainFlows(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := drawWorld(t)
		before := s.world.Snapshot()
		for _, report := range s.reports {
			wanting(report.Stats.BacklogJobs+report.Stats.InFlight, 0)(&report)
		}
		if diff := cmp.Diff(before, s.world.Snapshot()); diff != "" {
			t.Fatalf("(-without +with wanted slots):\n%s", diff)
		}
	})
}

// More work never asks for fewer workers, and work that no worker runs yet is never asked for twice.
func TestDesiredFollowsTheWork(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := drawWorld(t)
		before := s.world.Snapshot()
		name := rapid.SampledFrom(flowNames).Draw(t, "flow")
		report, found := s.reports[keyOf(name)]
		if !found {
			return
		}
		more := rapid.Int64Range(1, 50).Draw(t, "more")
		report.Stats.BacklogJobs += more
		after := s.world.Snapshot()
		for _, pool := range poolNames {
			was, is := before[poolOf(pool)], after[poolOf(pool)]
			if was.Unknown != "" { // the pool keeps its one replica
				was.Desired, is.Desired = max(was.Desired, 1), max(is.Desired, 1)
			}
			if grown := is.Desired - was.Desired; grown < 0 || grown > more {
				t.Fatal(fmt.Sprintf("%d jobs more take pool %s from %d to %d workers", more, pool, was.Desired, is.Desired))
			}
		}
	})
}

// A flow in an outage keeps or wakes a pool, an unknown one keeps it, and the other flows can grow it.
func TestOnlyWorkingFlowsAddWorkers(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := newStage()
		replicas := rapid.Int32Range(0, 6).Draw(t, "replicas")
		jobs := map[string]int64{}
		for _, name := range flowNames {
			kind := rapid.SampledFrom([]string{"working", "failing", "unknown"}).Draw(t, "kind")
			n := rapid.Int64Range(1, 8).Draw(t, "jobs")
			prefetched := rapid.Int64Range(0, n).Draw(t, "prefetched")
			jobs[kind] += n
			s.reported(name, n-prefetched, []*protocolv1.BoundWorker{{Pool: "x", InFlight: int32(prefetched)}}, wanting(n, 0), func(r *flowstats.Snapshot) {
				r.Stats.Jobs.Outage = kind == "failing"
				r.Connected = kind != "unknown"
			})
		}
		s.pool("x", 1, flowNames, func(p *v1alpha1.WorkerPool) { p.Spec.Replicas = &replicas })
		want := max(jobs["working"], min(jobs["working"]+jobs["failing"], int64(max(replicas, 1))))
		got, err := s.world.Snapshot().Value(poolOf("x"), autoscale.Desired)
		if keeps := jobs["unknown"] > 0 && want <= int64(replicas); keeps != (err != nil) || err == nil && got != want {
			t.Fatalf("desired is %d (%v) with %d replicas and the jobs %v", got, err, replicas, jobs)
		}
	})
}
