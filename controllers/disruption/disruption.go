// Package disruption decides which workers are about to lose their node.
//
// Invariants:
//   - A pod that could be replaced on the same node is displaced at most once.
//   - A cordon displaces nothing.
package disruption

import (
	"slices"
	"strings"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

// DrainReason is the value of AnnotationDraining on a displaced worker.
const DrainReason = "its node is being removed"

// karpenterTaint marks a node that Karpenter intends to remove. Karpenter can take it off again.
var karpenterTaint = corev1.Taint{Key: "karpenter.sh/disrupted", Effect: corev1.TaintEffectNoSchedule}

// Displaced reports whether pod has to leave node. pinned says that its template names the node, so
// that no taint keeps a replacement away.
func Displaced(pod *corev1.Pod, node *corev1.Node, pinned bool) bool {
	if slices.ContainsFunc(node.Spec.Taints, isKarpenterTaint) && !pinned && len(Tolerations(pod)) == 0 {
		return true
	}
	// The scheduler still uses a node that is being deleted, so a later pod may be the replacement.
	return pod.CreationTimestamp.Before(node.DeletionTimestamp) ||
		slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
			return isShutdown(c) && pod.CreationTimestamp.Before(&c.LastTransitionTime)
		})
}

// WentDown reports whether node has become unready since pod was created. A later pod is pinned to the
// node or tolerates its state, and so would its replacement.
func WentDown(pod *corev1.Pod, node *corev1.Node) bool {
	return slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return isUnready(c) && pod.CreationTimestamp.Before(&c.LastTransitionTime)
	})
}

func isUnready(c corev1.NodeCondition) bool {
	return c.Type == corev1.NodeReady && c.Status != corev1.ConditionTrue
}

func isKarpenterTaint(t corev1.Taint) bool { return t.MatchTaint(&karpenterTaint) }

// isShutdown recognises a graceful node shutdown. The kubelet gives it no reason of its own, and
// shows it on a pod only after the containers have ended.
func isShutdown(c corev1.NodeCondition) bool {
	return c.Type == corev1.NodeReady && c.Status == corev1.ConditionFalse && strings.Contains(c.Message, "node is shutting down")
}

// Tolerations returns the tolerations of pod that Displaced reads.
func Tolerations(pod *corev1.Pod) []corev1.Toleration {
	return firstMatch(pod.Spec.Tolerations, func(t corev1.Toleration) bool { return t.ToleratesTaint(logr.Discard(), &karpenterTaint, false) })
}

// SlimNode is the transform of cached nodes. It leaves what Displaced and WentDown read.
func SlimNode(object any) (any, error) {
	if node, ok := object.(*corev1.Node); ok {
		node.ObjectMeta = metav1.ObjectMeta{Name: node.Name, UID: node.UID, ResourceVersion: node.ResourceVersion, DeletionTimestamp: node.DeletionTimestamp}
		node.Spec = corev1.NodeSpec{Taints: firstMatch(node.Spec.Taints, isKarpenterTaint)}
		node.Status = corev1.NodeStatus{Conditions: firstMatch(node.Status.Conditions, isUnready)}
	}
	return object, nil
}

// Changed reports whether two versions of a cached node may displace different pods.
func Changed(before, after *corev1.Node) bool {
	return !before.DeletionTimestamp.Equal(after.DeletionTimestamp) ||
		len(before.Spec.Taints) != len(after.Spec.Taints) ||
		!slices.EqualFunc(before.Status.Conditions, after.Status.Conditions, func(a, b corev1.NodeCondition) bool { return isShutdown(a) == isShutdown(b) })
}

// firstMatch returns a new slice, so that the cache does not keep the whole list.
func firstMatch[T any](list []T, matches func(T) bool) []T {
	if i := slices.IndexFunc(list, matches); i >= 0 {
		return []T{list[i]}
	}
	return nil
}

// DrainsVoluntarily reports whether a worker leaves for a scale-down or a rollout, and so gets to
// finish its jobs. The jobs of any other draining worker may soon need a replacement.
// The deletion of its pod changes nothing, because reports show its last job for a second longer.
func DrainsVoluntarily(pod *corev1.Pod) bool {
	why, draining := pod.Annotations[v1alpha1.AnnotationDraining]
	evicted := slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.DisruptionTarget && c.Status == corev1.ConditionTrue
	})
	return draining && why != DrainReason && !evicted
}
