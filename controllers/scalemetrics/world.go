package scalemetrics

import (
	"context"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
)

// World is all that a Snapshot depends on. Nothing in it is changed.
type World struct {
	Now     time.Time
	Flows   []v1alpha1.WorkPullingFlow
	Pools   []v1alpha1.WorkerPool
	Sources []v1alpha1.JobSource
	// Report returns the newest report of a flow.
	Report func(types.NamespacedName) (flowstats.Snapshot, bool)
	// Draining overrides the reports, by pod UID. It is true for a worker that drains for a scale-down
	// or a rollout, and false for an evicted one. A report does not tell the two apart.
	Draining map[string]bool
}

// Observer looks at the world from the operator's leader.
type Observer struct {
	// Objects reads flows and pools. It has to be a cache: each look lists all of them.
	Objects client.Reader
	// Report returns the newest report of a flow.
	Report func(types.NamespacedName) (flowstats.Snapshot, bool)
	Clock  clock.PassiveClock
	// Sources says that the cluster has the CRD of JobSources.
	Sources bool
	// Draining, unless it is nil, returns World.Draining.
	Draining func(context.Context) (map[string]bool, error)
}

// Snapshot returns the numbers of this moment. It fails where the cache does.
func (o *Observer) Snapshot(ctx context.Context) (autoscale.Snapshot, error) {
	var flows v1alpha1.WorkPullingFlowList
	if err := o.Objects.List(ctx, &flows, client.UnsafeDisableDeepCopy); err != nil {
		return nil, fmt.Errorf("listing the flows: %w", err)
	}
	var pools v1alpha1.WorkerPoolList
	if err := o.Objects.List(ctx, &pools, client.UnsafeDisableDeepCopy); err != nil {
		return nil, fmt.Errorf("listing the pools: %w", err)
	}
	var sources v1alpha1.JobSourceList
	if o.Sources {
		if err := o.Objects.List(ctx, &sources, client.UnsafeDisableDeepCopy); err != nil {
			return nil, fmt.Errorf("listing the sources: %w", err)
		}
	}
	world := World{Now: o.Clock.Now(), Flows: flows.Items, Pools: pools.Items, Sources: sources.Items, Report: o.Report}
	if o.Draining != nil {
		var err error
		if world.Draining, err = o.Draining(ctx); err != nil {
			return nil, fmt.Errorf("listing the draining workers: %w", err)
		}
	}
	return world.Snapshot(), nil
}
