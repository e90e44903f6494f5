package conditions

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

// permanent are the reasons that only a person can remove. A missing flow, account, class, Secret
// or image is not among them: it may be applied a moment later, and Stalled fails a deployment.
var permanent = []string{
	v1alpha1.ReasonTemplateInvalid, v1alpha1.ReasonNameConflict, v1alpha1.ReasonRevisionCollision, v1alpha1.ReasonVolumeMissing,
	v1alpha1.ReasonSpecUnreadable,
}

// Unfinished returns Stalled or Reconciling for an object that a problem keeps from its spec.
func Unfinished(p flowstate.Problem) Condition {
	if slices.Contains(permanent, p.Reason) && !p.AwaitsObject {
		return TrueWith(v1alpha1.ConditionStalled, p)
	}
	return TrueWith(v1alpha1.ConditionReconciling, p)
}

// Reconciling returns that condition for an object that is on its way to its spec.
func Reconciling(reason, message string) Condition {
	return True(v1alpha1.ConditionReconciling, reason, message)
}

// SetProgress makes c the only one of Reconciling and Stalled in list. The zero Condition removes
// both, after which kstatus judges the object by Ready.
func SetProgress(list *[]metav1.Condition, generation int64, c Condition) {
	for _, kind := range []string{v1alpha1.ConditionReconciling, v1alpha1.ConditionStalled} {
		if kind == c.Type {
			Set(list, generation, c)
		} else {
			meta.RemoveStatusCondition(list, kind)
		}
	}
}
