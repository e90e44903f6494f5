package operator

import (
	"context"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

// errSourcesInstalled ends the operator, so that its successor watches JobSources.
var errSourcesInstalled = errors.New("the CRD of JobSources has been installed; restarting to watch them")

// hasSources reports whether the cluster has the CRD of JobSources. The CRDs can be upgraded after
// the operator, and a watch of a missing kind would stop every controller.
func hasSources(mapper meta.RESTMapper) (bool, error) {
	kind := v1alpha1.GroupVersion.WithKind(v1alpha1.KindJobSource)
	_, err := mapper.RESTMapping(kind.GroupKind(), kind.Version)
	if err != nil && !meta.IsNoMatchError(err) {
		return false, fmt.Errorf("looking up kind %s: %w", kind.Kind, err)
	}
	return err == nil, nil
}

// sourcesAwaited waits for the CRD of JobSources.
type sourcesAwaited struct {
	mapper meta.RESTMapper
	clock  clock.WithTicker
}

// NeedLeaderElection says no, because a standby has caches too.
func (sourcesAwaited) NeedLeaderElection() bool { return false }

// Start returns errSourcesInstalled once the CRD exists.
func (s sourcesAwaited) Start(ctx context.Context) error {
	return checkEvery(ctx, s.clock, func() error {
		if found, _ := hasSources(s.mapper); found { // a failed look-up is repeated
			return errSourcesInstalled
		}
		return nil
	})
}
