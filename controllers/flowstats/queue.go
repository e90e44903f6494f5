package flowstats

import (
	"cmp"
	"context"
	"fmt"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// QueueID is the id of the queue that a report is about. Without one, it is the flow's UID.
func QueueID(s *protocolv1.FlowStats) string { return cmp.Or(s.GetQueueId(), s.GetFlowUid()) }

// Loaded reports whether s is current enough to act on, as a deletion does. Counts from before a
// reload are not, although they may be shown; see runtimeconfig.HasCounts.
func Loaded(s *protocolv1.FlowStats) bool {
	state := s.GetState()
	return state == runtimeconfig.StateRunning || state == runtimeconfig.StateSuspended || state == runtimeconfig.StateDraining
}

// storedWatermark returns the watermark in the flow's status, if that is about the reported queue. The
// producer compares it with its queue, to notice a store that went back in time.
func (s *Server) storedWatermark(ctx context.Context, stats *protocolv1.FlowStats) (string, error) {
	if s.Flows == nil {
		return "", nil
	}
	var flow v1alpha1.WorkPullingFlow
	if err := client.IgnoreNotFound(s.Flows.Get(ctx, client.ObjectKey{Namespace: stats.Namespace, Name: stats.Flow}, &flow)); err != nil {
		return "", fmt.Errorf("reading the watermark of flow %s: %w", stats.Flow, err)
	}
	if q := flow.Status.Queue; q != nil && q.ID == QueueID(stats) {
		return q.Watermark, nil
	}
	return "", nil
}
