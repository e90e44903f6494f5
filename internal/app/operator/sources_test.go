package operator

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

func TestTheOperatorRestartsOnlyOnceSourcesAreInstalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mapper, done := meta.NewDefaultRESTMapper(nil), make(chan error, 1)
		start := func() { done <- sourcesAwaited{mapper, clock.RealClock{}}.Start(t.Context()) }
		go start()
		select {
		case err := <-done:
			t.Fatalf("it ended without the CRD: %v", err)
		case <-time.After(time.Hour + time.Second):
		}
		synctest.Wait()
		mapper.Add(v1alpha1.GroupVersion.WithKind(v1alpha1.KindJobSource), meta.RESTScopeNamespace)
		if err := <-done; !errors.Is(err, errSourcesInstalled) {
			t.Errorf("it ended with %v", err)
		}
	})
}
