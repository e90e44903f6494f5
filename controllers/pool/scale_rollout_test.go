package pool

import (
	"context"
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/scalemetrics"
	"github.com/workpulling/workpulling/controllers/workercontrol"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
)

// longJobs is a site whose workers run jobs that never end. It plays their sidecars and the producer.
type longJobs struct {
	*site
	waiting int
	busy    map[string]bool // by pod UID
	// checkpoints says that a draining worker hands its job back.
	checkpoints bool
	// external says that an autoscaler without a delay sets replicas to the metric desired.
	external bool
}

func newLongJobs(t *testing.T, jobs int, edit func(*v1alpha1.WorkerPool)) *longJobs {
	l := &longJobs{site: newTargetSite(t, edit), waiting: jobs, busy: map[string]bool{}}
	l.r.Control = l
	return l
}

func (l *longJobs) Status(_ context.Context, target workercontrol.Target) (*protocolv1.WorkerStatus, error) {
	if l.busy[target.PodUID] {
		return &protocolv1.WorkerStatus{Running: 1}, nil
	}
	return &protocolv1.WorkerStatus{}, nil
}

func isDraining(pod *corev1.Pod) bool { return pod.Annotations[v1alpha1.AnnotationDraining] != "" }

// step lets some time pass, in which the producer reports and the pool is reconciled.
func (l *longJobs) step(d time.Duration, edit func(*protocolv1.BoundWorker)) {
	l.clock.Step(d)
	report := &protocolv1.FlowStats{FlowUid: "flow-uid", State: runtimeconfig.StateRunning}
	for _, pod := range l.pods() {
		if pod.Status.Phase != corev1.PodRunning {
			continue
		}
		w := &protocolv1.BoundWorker{PodUid: string(pod.UID), PodName: pod.Name, Pool: "packers", Draining: isDraining(&pod)}
		if edit != nil {
			edit(w)
		}
		switch busy := l.busy[w.PodUid]; {
		case busy && w.Draining && l.checkpoints:
			l.busy[w.PodUid], l.waiting = false, l.waiting+1
		case !busy && !w.Draining && w.BrokenReason == "" && l.waiting > 0:
			l.busy[w.PodUid], l.waiting = true, l.waiting-1
		}
		if l.busy[w.PodUid] {
			w.InFlight, w.Started, report.InFlight = 1, 1, report.InFlight+1
		}
		report.Workers = append(report.Workers, w)
	}
	report.BacklogJobs = int64(l.waiting)
	report.Jobs = &protocolv1.JobCounts{Runnable: report.BacklogJobs, WantedSlots: report.BacklogJobs + report.InFlight}
	l.r.Stats.Accept(client.ObjectKey{Namespace: "shop", Name: "orders"}, report)
	if l.external {
		pool := l.get("packers")
		world := scalemetrics.World{
			Now: l.clock.Now(), Report: l.r.Stats.Live, Pools: []v1alpha1.WorkerPool{*pool},
			Flows: []v1alpha1.WorkPullingFlow{*builders.MakeFlow("orders", "shop").UID("flow-uid").Obj()},
		}
		if desired := int32(world.PoolNumbers(pool).Desired); desired != pool.DesiredReplicas() {
			l.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Replicas = &desired })
		}
	}
	l.reconcile("packers")
	l.reconcile("packers") // the first one ends after a change of replicas
}

// fill runs until each job has a worker.
func (l *longJobs) fill() {
	l.t.Helper()
	for range 20 {
		l.kubelets()
		l.step(10*time.Second, nil)
		if l.waiting == 0 {
			return
		}
	}
	l.t.Fatalf("%d jobs get no worker", l.waiting)
}

func TestARolloutKeepsToMaxUnavailableUnderEveryScalingMode(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for mode, scaling := range map[string]v1alpha1.AutoscalingSpec{
		"fixed":         {},
		"external":      {},
		"defaults":      {MaxReplicas: 3},
		"slot for each": {MaxReplicas: 3, ScaleDownDelaySeconds: ptr.To[int32](10)},
		"wait target":   {MaxReplicas: 3, ScaleDownDelaySeconds: ptr.To[int32](300), TargetWaitSeconds: 60},
	} {
		for _, c := range []struct {
			surge, unavailable int32
			checkpoints        bool
		}{{0, 1, false}, {0, 1, true}, {1, 0, false}, {1, 0, true}} {
			t.Run(fmt.Sprintf("%s %+v", mode, c), func(t *testing.T) {
				t.Parallel()
				l := newLongJobs(t, 3, func(p *v1alpha1.WorkerPool) {
					p.Spec.Replicas, p.Spec.Autoscaling, p.Spec.Drain.TimeoutSeconds = ptr.To[int32](3), scaling, 3600
					p.Spec.Update = v1alpha1.UpdateSpec{MaxSurge: ptr.To(intstr.FromInt32(c.surge)), MaxUnavailable: ptr.To(intstr.FromInt32(c.unavailable))}
				})
				l.fill()
				l.checkpoints, l.external = c.checkpoints, mode == "external"
				l.image("packers", "new")
				for step := range 36 {
					if step%12 == 11 { // a start takes two minutes
						l.kubelets()
					}
					l.step(10*time.Second, nil)
					available, old := 0, 0
					for _, pod := range l.pods() {
						if pod.Status.Phase == corev1.PodRunning && !isDraining(&pod) {
							available++
							if pod.Spec.Containers[0].Image != "new" {
								old++
							}
						}
					}
					// Once the old workers drain, the pool need not replace those that keep their jobs.
					if want := 3 - int(c.unavailable); available < want && (old > 0 || c.checkpoints || step < 11) {
						t.Fatalf("after %d steps, %d workers take jobs, want %d", step, available, want)
					}
				}
			})
		}
	}
}

func TestAWorkerThatTakesNoJobsIsNoCapacity(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, target := range []int32{0, 60} {
		scaling := func(p *v1alpha1.WorkerPool) { p.Spec.Autoscaling.TargetWaitSeconds = target }
		t.Run(fmt.Sprint("stuck, target ", target), func(t *testing.T) {
			l := newLongJobs(t, 2, scaling)
			for range 6 {
				l.step(10*time.Second, nil)
			}
			stuck := l.pods()[1]
			stuck.Spec.NodeName = "node"
			if err := l.c.Update(t.Context(), &stuck); err != nil {
				t.Fatal(err)
			}
			for range 7 {
				l.step(10*time.Second, nil)
			}
			added := l.pods()
			if len(added) != 3 {
				t.Fatalf("got %d pods, want one more than the jobs", len(added))
			}
			l.wantCondition(v1alpha1.ConditionScalingActive, "1 more in place of stuck or broken workers")
			running(&added[2])
			if err := l.c.Status().Update(t.Context(), &added[2]); err != nil {
				t.Fatal(err)
			}
			l.step(time.Second, nil)
			l.step(time.Second, nil)
			if pods := l.pods(); len(pods) != 2 || pods[1].Name == stuck.Name || l.waiting > 0 {
				t.Errorf("%d pods are left and %d jobs wait, want the stuck pod gone and no job waiting", len(pods), l.waiting)
			}
		})
		t.Run(fmt.Sprint("broken, target ", target), func(t *testing.T) {
			l := newLongJobs(t, 1, func(p *v1alpha1.WorkerPool) {
				scaling(p)
				p.Spec.BrokenWorkerPolicy = v1alpha1.BrokenWorkerKeep
			})
			broken := l.pods()[0].Name
			for range 3 {
				l.kubelets()
				l.step(time.Second, func(w *protocolv1.BoundWorker) {
					if w.PodName == broken {
						w.BrokenReason = "no device"
					}
				})
			}
			if pods := l.pods(); len(pods) != 2 || pods[0].Name != broken || l.waiting > 0 {
				t.Errorf("%d pods are left and %d jobs wait, want the broken pod kept and no job waiting", len(pods), l.waiting)
			}
		})
	}
}
