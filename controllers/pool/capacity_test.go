package pool

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

func TestShortage(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	ago := func(seconds int) metav1.Time { return metav1.NewTime(now.Add(-time.Duration(seconds) * time.Second)) }
	short := func(workers int32, seconds int) v1alpha1.WorkerShortage {
		return v1alpha1.WorkerShortage{Since: ago(seconds), Workers: &workers}
	}
	unplaced := func(age int) Worker {
		return Worker{Age: time.Duration(age) * time.Second, pod: &corev1.Pod{CreationTimestamp: ago(age)}}
	}
	waiting := func(age int, reason string) Worker {
		w := unplaced(age)
		w.pod.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason}}}}
		return w
	}
	restarted := waiting(60, "")
	restarted.restarts = 1
	for name, c := range map[string]struct {
		others       []Worker // beside a ready one, of two that are wanted
		refused      bool
		scaling      string
		before, want v1alpha1.WorkerShortage
	}{
		"a new pod":                  {others: []Worker{unplaced(1)}},
		"a pod without a node":       {others: []Worker{unplaced(5)}, want: short(1, 5)},
		"a slow start":               {others: []Worker{waiting(600, "PodInitializing")}, before: short(1, 600)},
		"a start that never ends":    {others: []Worker{waiting(900, "PodInitializing")}, want: short(1, 0)},
		"a missing image":            {others: []Worker{waiting(60, "ErrImagePull")}, before: short(1, 50), want: short(1, 50)},
		"a load after a crash":       {others: []Worker{restarted}, before: short(1, 50), want: short(1, 50)},
		"a quota":                    {refused: true, want: short(1, 0)},
		"a rejected pod's successor": {others: []Worker{unplaced(0)}, before: short(1, 50), want: short(1, 50)},
		"nodes that arrive in time":  {others: []Worker{unplaced(20)}, before: short(0, 90), want: short(1, 20)},
		"one node after a fallback":  {others: []Worker{unplaced(20)}, before: short(0, 130), want: short(1, 130)},
		"a rollout's surge":          {others: []Worker{{Ready: true}, unplaced(60)}},
		"replicas cannot be raised":  {others: []Worker{{Ready: true}}, scaling: v1alpha1.ReasonScaleFailed, want: short(2, 0)},
	} {
		t.Run(name, func(t *testing.T) {
			o := &observation{
				now: now, peers: make([]v1alpha1.WorkerPool, 1), pool: &v1alpha1.WorkerPool{Status: v1alpha1.WorkerPoolStatus{Shortage: c.before}},
				snapshot: Snapshot{Desired: 2, Workers: append(c.others, Worker{Ready: true})}, scale: keepReplicas(c.scaling, ""),
			}
			if diff := cmp.Diff(c.want, o.shortage(c.refused)); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}
