package operator

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/testkit"
)

// lateMapper knows no kind until installed is set.
type lateMapper struct {
	*meta.DefaultRESTMapper
	installed atomic.Bool
}

func (m *lateMapper) RESTMapping(kind schema.GroupKind, versions ...string) (*meta.RESTMapping, error) {
	if !m.installed.Load() {
		return nil, &meta.NoKindMatchError{GroupKind: kind}
	}
	return m.DefaultRESTMapper.RESTMapping(kind, versions...)
}

func TestTheOperatorRestartsOnlyOnceSourcesAreInstalled(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		mapper, done := &lateMapper{DefaultRESTMapper: meta.NewDefaultRESTMapper(nil)}, make(chan error, 1)
		mapper.Add(v1alpha1.GroupVersion.WithKind(v1alpha1.KindJobSource), meta.RESTScopeNamespace)
		start := func() { done <- sourcesAwaited{mapper, clock.RealClock{}}.Start(t.Context()) }
		go start()
		select {
		case err := <-done:
			t.Fatalf("it ended without the CRD: %v", err)
		case <-time.After(time.Hour + time.Second):
		}
		mapper.installed.Store(true)
		if err := <-done; !errors.Is(err, errSourcesInstalled) {
			t.Errorf("it ended with %v", err)
		}
	})
}
