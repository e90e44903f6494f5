package operator

import (
	"context"
	"errors"
	"testing"

	"github.com/go-logr/logr"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/controllers/scalemetrics"
	"github.com/workpulling/workpulling/test/builders"
)

// replica is a manager that leads when it is elected.
type replica struct {
	ctrl.Manager

	elected chan struct{}
}

func (r replica) Elected() <-chan struct{} { return r.elected }
func (replica) GetLogger() logr.Logger     { return logr.Discard() }

// A replica that does not lead has no numbers to tell, not even that they are unknown; nor has one whose cache does not answer.
func TestOnlyTheLeaderTellsNumbers(t *testing.T) {
	scheme, err := Scheme()
	if err != nil {
		t.Fatal(err)
	}
	var broken error
	objects := fake.NewClientBuilder().WithScheme(scheme).WithObjects(builders.MakeFlow("orders", "shop").Obj()).WithInterceptorFuncs(interceptor.Funcs{
		List: func(ctx context.Context, c client.WithWatch, list client.ObjectList, options ...client.ListOption) error {
			return errors.Join(broken, c.List(ctx, list, options...))
		},
	}).Build()
	elected := make(chan struct{})
	o := &Operator{manager: replica{elected: elected}, numbers: &scalemetrics.Observer{
		Objects: objects, Clock: clock.RealClock{},
		Report: func(types.NamespacedName) (flowstats.Snapshot, bool) { return flowstats.Snapshot{}, false },
	}}
	if got := o.measure(); got != nil {
		t.Errorf("before the election: %v", got)
	}
	close(elected)
	if got := o.measure(); len(got) != 1 {
		t.Errorf("after the election: %v", got)
	}
	broken = errors.New("the cache is not in sync")
	if got := o.measure(); got != nil {
		t.Errorf("without a cache: %v", got)
	}
}
