package disruption

import (
	"context"
	"slices"
	"testing"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

func TestDisplaced(t *testing.T) {
	began := metav1.Unix(100, 0)
	tainted := func(key string) corev1.Node {
		return corev1.Node{Spec: corev1.NodeSpec{Taints: []corev1.Taint{{Key: key, Effect: corev1.TaintEffectNoSchedule}}}}
	}
	unready := func(message string) corev1.Node {
		return corev1.Node{Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{
			{Type: corev1.NodeReady, Status: corev1.ConditionFalse, Message: message, LastTransitionTime: began},
		}}}
	}
	disrupted, deleted := tainted("karpenter.sh/disrupted"), corev1.Node{DeletionTimestamp: &began}
	all := []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
	for name, tc := range map[string]struct {
		node         corev1.Node
		tolerations  []corev1.Toleration
		created      int64
		pinned, want bool
	}{
		"healthy":                     {},
		"cordoned":                    {node: tainted(corev1.TaintNodeUnschedulable)},
		"tainted":                     {node: disrupted, want: true},
		"another taint is tolerated":  {node: disrupted, tolerations: []corev1.Toleration{{Key: "gpu", Operator: corev1.TolerationOpExists}}, want: true},
		"the taint is tolerated":      {node: disrupted, tolerations: all},
		"pinned to the node":          {node: disrupted, pinned: true},
		"deleted":                     {node: deleted, tolerations: all, want: true},
		"created during the deletion": {node: deleted, created: 100},
		"shutting down":               {node: unready("node is shutting down"), want: true},
		"created during the shutdown": {node: unready("node is shutting down"), created: 101},
		"unready":                     {node: unready("PLEG is not healthy")},
	} {
		pod := &corev1.Pod{Spec: corev1.PodSpec{Tolerations: tc.tolerations}}
		pod.CreationTimestamp = metav1.Unix(tc.created, 0)
		if _, err := SlimNode(&tc.node); err != nil {
			t.Fatal(err)
		}
		if got := Displaced(pod, &tc.node, tc.pinned); got != tc.want {
			t.Errorf("%s: displaced is %v", name, got)
		}
		if tc.want && !Changed(&corev1.Node{}, &tc.node) {
			t.Errorf("%s: the change is not noticed", name)
		}
	}
}

func TestWentDown(t *testing.T) {
	for _, tc := range []struct {
		ready   corev1.ConditionStatus
		created int64
		want    bool
	}{{corev1.ConditionTrue, 99, false}, {corev1.ConditionUnknown, 99, true}, {corev1.ConditionFalse, 99, true}, {corev1.ConditionUnknown, 101, false}} {
		node, pod := &corev1.Node{}, &corev1.Pod{}
		node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: tc.ready, LastTransitionTime: metav1.Unix(100, 0)}}
		pod.CreationTimestamp = metav1.Unix(tc.created, 0)
		if _, err := SlimNode(node); err != nil {
			t.Fatal(err)
		}
		if got := WentDown(pod, node) && Changed(&corev1.Node{}, node); got != tc.want {
			t.Errorf("%+v: got %v", tc, got)
		}
	}
}

func TestDrainsVoluntarily(t *testing.T) {
	pod := func(why string, deleted *metav1.Time, conditions ...corev1.PodCondition) corev1.Pod {
		return corev1.Pod{
			Annotations: map[string]string{v1alpha1.AnnotationDraining: why}, DeletionTimestamp: deleted,
			Status: corev1.PodStatus{Conditions: conditions},
		}
	}
	evicted := corev1.PodCondition{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue}
	for name, tc := range map[string]struct {
		pod  corev1.Pod
		want bool
	}{
		"running":                  {},
		"scaled down":              {pod("1 worker is wanted", nil), true},
		"scaled down, and drained": {pod("1 worker is wanted", &metav1.Time{}), true},
		"scaled down, and evicted": {pod("1 worker is wanted", &metav1.Time{}, evicted), false},
		"displaced":                {pod(DrainReason, nil), false},
	} {
		if got := DrainsVoluntarily(&tc.pod); got != tc.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestNodesAreWatchedOnlyWithBothVerbs(t *testing.T) {
	for _, verbs := range [][]string{nil, {"list"}, {"watch"}, {"list", "watch"}} {
		authorize := func(_ context.Context, _ client.WithWatch, o client.Object, _ ...client.CreateOption) error {
			review := o.(*authorizationv1.SelfSubjectAccessReview)
			review.Status.Allowed = slices.Contains(verbs, review.Spec.ResourceAttributes.Verb)
			return nil
		}
		c, err := Inspect(t.Context(), interceptor.NewClient(fake.NewFakeClient(), interceptor.Funcs{Create: authorize}))
		if err != nil || c.Watched() != (len(verbs) == 2) {
			t.Errorf("with %v: watched is %v, error %v", verbs, c.Watched(), err)
		}
	}
}

func TestSpreadBeforeAndAfterKarpenterIsInstalled(t *testing.T) {
	for spread, want := range map[string][2]bool{"": {true, false}, SpreadAuto: {true, false}, SpreadAlways: {true, true}, SpreadNever: {}} {
		mapper, now := meta.NewDefaultRESTMapper(nil), time.Unix(1e9, 0)
		c := &Cluster{Spread: spread, mapper: mapper}
		before := c.SpreadsWorkers(now)
		mapper.Add(schema.GroupVersionKind{Group: "karpenter.sh", Version: "v1", Kind: "NodePool"}, meta.RESTScopeRoot)
		if got := [2]bool{before, c.SpreadsWorkers(now.Add(discoveryInterval))}; got != want {
			t.Errorf("%q: got %v, want %v", spread, got, want)
		}
	}
}
