package podhealth

import (
	"cmp"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestWhyAPodHasNoNode(t *testing.T) {
	unscheduled := func(reason, message string) corev1.PodStatus {
		return corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: reason, Message: message}}}
	}
	// The API server writes this when it creates the pod. Only the scheduler replaces it.
	gated := unscheduled(corev1.PodReasonSchedulingGated, "Scheduling is blocked due to non-empty scheduling gates")
	gates := []corev1.PodSchedulingGate{{Name: "kueue.x-k8s.io/admission"}}
	template := []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimTemplateName: new("one-gpu")}}
	const lacksTemplate = "PodConfigInvalid: pod p is not scheduled, because it lacks a claim from ResourceClaimTemplate one-gpu"
	for name, tc := range map[string]struct {
		spec   corev1.PodSpec
		status corev1.PodStatus
		want   string
	}{
		"new": {},
		"gated": {
			corev1.PodSpec{SchedulingGates: gates, ResourceClaims: template}, gated,
			"Unschedulable: pod p is held by scheduling gate kueue.x-k8s.io/admission",
		},
		"admitted":              {status: gated},
		"no template":           {spec: corev1.PodSpec{ResourceClaims: template}, want: lacksTemplate},
		"admitted, no template": {corev1.PodSpec{ResourceClaims: template}, gated, lacksTemplate},
		"claim generated": {
			spec:   corev1.PodSpec{ResourceClaims: template},
			status: corev1.PodStatus{ResourceClaimStatuses: []corev1.PodResourceClaimStatus{{Name: "gpu", ResourceClaimName: new("p-gpu-x")}}},
		},
		"no claim": {
			spec: corev1.PodSpec{ResourceClaims: []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimName: new("shared")}}},
			want: "PodConfigInvalid: pod p is not scheduled, because it lacks ResourceClaim shared",
		},
		"no device": {
			corev1.PodSpec{ResourceClaims: template}, unscheduled(corev1.PodReasonUnschedulable, "cannot allocate all claims."),
			"Unschedulable: pod p fits on no node: cannot allocate all claims",
		},
		"scheduled": {spec: corev1.PodSpec{ResourceClaims: template, NodeName: "n"}},
	} {
		t.Run(name, func(t *testing.T) {
			pod := &corev1.Pod{Spec: tc.spec, Status: tc.status}
			pod.Name, pod.Status.Phase = "p", corev1.PodPending
			got := ""
			if problem := cmp.Or(MissingClaims(pod), Diagnose(pod)); problem.Found() {
				got = problem.Reason + ": " + problem.Cause
			}
			if got != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}
