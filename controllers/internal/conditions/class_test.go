package conditions

import (
	"errors"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
)

func TestAMissingClassDoesNotStall(t *testing.T) {
	for answer, want := range map[string]string{
		"no PriorityClass with name high was found":   v1alpha1.ConditionReconciling,
		`pod rejected: RuntimeClass "kata" not found`: v1alpha1.ConditionReconciling,
		"violates PodSecurity":                        v1alpha1.ConditionStalled,
	} {
		problem := podhealth.Refusal(apierrors.NewForbidden(corev1.Resource("pods"), "p", errors.New(answer)), &corev1.Pod{})
		if got := Unfinished(problem); got.Type != want || got.Reason != v1alpha1.ReasonTemplateInvalid {
			t.Errorf("%s: got %+v, want %s", answer, got, want)
		}
	}
}
