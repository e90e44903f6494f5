package flow

import (
	"testing"

	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/event"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/test/builders"
)

func TestAFlowIsReconciledOnlyForPoolChangesThatItsStatusShows(t *testing.T) {
	for name, test := range map[string]struct {
		edit func(*v1alpha1.WorkerPoolSpec)
		want bool
	}{
		"more workers":    {func(s *v1alpha1.WorkerPoolSpec) { s.Replicas = ptr.To[int32](3) }, false},
		"no workers":      {func(s *v1alpha1.WorkerPoolSpec) { s.Replicas = ptr.To[int32](0) }, true},
		"another flow":    {func(s *v1alpha1.WorkerPoolSpec) { s.Flows = []string{"refunds"} }, true},
		"another account": {func(s *v1alpha1.WorkerPoolSpec) { s.Template.Spec.ServiceAccountName = "other" }, true},
	} {
		before := builders.MakePool("packers", "shop", "orders").Replicas(2).Obj()
		after := before.DeepCopy()
		test.edit(&after.Spec)
		for _, update := range []event.UpdateEvent{{ObjectOld: before, ObjectNew: after}, {ObjectOld: after, ObjectNew: before}} {
			if got := poolUseChanged.Update(update); got != test.want {
				t.Errorf("%s: reconciled: %t, want %t", name, got, test.want)
			}
		}
	}
}
