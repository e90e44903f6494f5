package pool

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/test/builders"
)

func TestAPausedPoolMakesWorkersAsBefore(t *testing.T) {
	edits := map[string]func(*v1alpha1.WorkerPool){
		"another image":   func(p *v1alpha1.WorkerPool) { p.Spec.Template.Spec.Containers[0].Image = "app:2" },
		"another account": func(p *v1alpha1.WorkerPool) { p.Spec.Template.Spec.ServiceAccountName = "other" },
	}
	for name, edit := range edits {
		t.Run(name, func(t *testing.T) {
			s, before := pausedSite(t)
			s.edit("packers", edit)
			for _, replicas := range []int32{5, 0, 1} {
				s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Replicas = &replicas })
				s.settle("packers")
				s.wantWorkers(int(replicas), before)
				status := s.get("packers").Status
				if reason := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionProgressing).Reason; reason != v1alpha1.ReasonPaused {
					t.Errorf("with %d workers Progressing says %s", replicas, reason)
				}
			}
			var binding rbacv1.RoleBinding
			if err := s.c.Get(t.Context(), client.ObjectKey{Namespace: "shop", Name: runtimeconfig.WorkerName("packers")}, &binding); err != nil {
				t.Fatal(err)
			}
			want := []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: "shop", Name: packers().ServiceAccount()}}
			if diff := cmp.Diff(want, binding.Subjects); diff != "" {
				t.Errorf("who may hold a Lease (-want +got):\n%s", diff)
			}
		})
	}
}

func TestAPausedPoolWithoutAHistoryGoesByItsSpec(t *testing.T) {
	s, _ := pausedSite(t)
	s.image("packers", "app:2")
	s.lose(&appsv1.ControllerRevision{}, &corev1.Pod{})
	s.wantWorkers(int(packers().DesiredReplicas()), s.get("packers").Status.UpdateRevision)
}

// A worker of the flows of before would be refused by their producers.
func TestAPausedPoolWithOtherFlowsGoesByItsSpec(t *testing.T) {
	s, _ := pausedSite(t)
	if err := s.c.Create(t.Context(), builders.MakeFlow("refunds", "shop").Obj()); err != nil {
		t.Fatal(err)
	}
	s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Flows = []string{"refunds"} })
	s.lose(&corev1.Pod{})
	s.wantWorkers(int(packers().DesiredReplicas()), s.get("packers").Status.UpdateRevision)
}

func TestAPausedPoolIsJudgedByTheAccountOfItsWorkers(t *testing.T) {
	for allowed, workers := range map[string]int32{packers().ServiceAccount(): packers().DesiredReplicas(), "other": 0} {
		t.Run(allowed, func(t *testing.T) {
			s, before := pausedSite(t)
			s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Template.Spec.ServiceAccountName = "other" })
			flow := builders.MakeFlow("orders", "shop").Obj()
			patch := client.MergeFrom(flow.DeepCopy())
			flow.Spec.AllowedServiceAccounts = []string{allowed}
			if err := s.c.Patch(t.Context(), flow, patch); err != nil {
				t.Fatal(err)
			}
			s.lose(&corev1.Pod{})
			s.wantWorkers(int(workers), before)
			if accepted := meta.IsStatusConditionTrue(s.get("packers").Status.Conditions, v1alpha1.ConditionFlowAccepted); accepted != (workers > 0) {
				t.Errorf("FlowAccepted is %v", accepted)
			}
		})
	}
}

func TestScalingDownDoesNotFinishAPausedRollout(t *testing.T) {
	s := snapshotOf(1, make1("a").old(), make1("b"))
	s.Paused, s.PausedAt = true, oldest
	if plan := MakePlan(s); len(plan.Steps) != 1 || plan.Steps[0].Worker.Name != "b" {
		t.Errorf("plan %+v, want the worker of the newest revision to leave", plan)
	}
}

func TestAPausedPoolTakesItsWorkersBack(t *testing.T) {
	s := snapshotOf(1, make1("a").old().marked(1).draining(1))
	s.Paused, s.PausedAt = true, oldest
	if plan := MakePlan(s); plan.Create != 0 || len(plan.Steps) != 1 || plan.Steps[0].Verb != Undrain {
		t.Errorf("plan %+v, want the worker taken back and none made", plan)
	}
}

// pausedSite has a pool that keeps no history but what it needs, and was paused at the revision that is returned.
func pausedSite(t *testing.T) (s *site, revision string) {
	t.Helper()
	pool := packers()
	pool.Spec.RevisionHistoryLimit = new(int32)
	s = newSite(t, pool)
	s.settle("packers")
	s.edit("packers", func(p *v1alpha1.WorkerPool) { p.Spec.Paused = v1alpha1.SwitchEnabled })
	return s, s.get("packers").Status.CurrentRevision
}

func (s *site) wantWorkers(count int, revision string) {
	s.t.Helper()
	pods := s.pods()
	if len(pods) != count {
		s.t.Fatalf("%d workers, want %d", len(pods), count)
	}
	for i := range pods {
		if got := pods[i].Labels[v1alpha1.LabelRevision]; got != revision {
			s.t.Errorf("worker %s is of revision %s, want %s", pods[i].Name, got, revision)
		}
	}
}

// lose deletes all objects of some kinds, and lets the pool settle.
func (s *site) lose(kinds ...client.Object) {
	s.t.Helper()
	for _, kind := range kinds {
		if err := s.c.DeleteAllOf(s.t.Context(), kind, client.InNamespace("shop")); err != nil {
			s.t.Fatal(err)
		}
	}
	s.settle("packers")
}
