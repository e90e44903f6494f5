package flow

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/test/builders"
)

func TestASilentProducerWithRevokedTokensIsReplacedOnlyWithoutLoss(t *testing.T) {
	running := []corev1.ContainerStatus{{Name: runtimeconfig.ContainerSidecar, State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
	for name, c := range map[string]struct {
		queue        v1alpha1.QueueType
		containers   []corev1.ContainerStatus
		claimDeleted *metav1.Time
		want         int
	}{
		"on a volume":              {v1alpha1.QueueLocal, running, nil, 1},
		"on a deleted claim":       {v1alpha1.QueueLocal, running, &metav1.Time{}, 0},
		"in memory":                {v1alpha1.QueueMemory, running, nil, 0},
		"in memory, never started": {v1alpha1.QueueMemory, nil, nil, 1},
	} {
		o := &observation{
			flow:    builders.MakeFlow("orders", "shop").Obj(),
			claim:   &corev1.PersistentVolumeClaim{DeletionTimestamp: c.claimDeleted},
			revoked: []corev1.Pod{{Status: corev1.PodStatus{ContainerStatuses: c.containers}}},
		}
		o.flow.Spec.Queue.Type = c.queue
		if p, err := makePlan(o, Settings{}); err != nil || len(p.replace) != c.want {
			t.Errorf("%s: %d pods are replaced, %v", name, len(p.replace), err)
		}
	}
}
