package operator

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/controllers/disruption"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
	"github.com/workpulling/workpulling/test/builders"
)

// whole is a worker as the API server stores it.
func whole(t *testing.T) *corev1.Pod {
	t.Helper()
	pool := builders.MakePool("packers", "shop", "orders").UID("pool-uid").Obj()
	pool.Spec.Template.Spec.ServiceAccountName = "packer"
	pod, err := podbuilder.WorkerPod(pool, "runtime:1", "packers-1")
	if err != nil {
		t.Fatal(err)
	}
	pod.UID, pod.ResourceVersion, pod.ManagedFields = "uid", "7", []metav1.ManagedFieldsEntry{{Manager: "kubelet"}}
	pod.Spec.NodeName, pod.Spec.ImagePullSecrets = "node-1", []corev1.LocalObjectReference{{Name: "registry"}}
	pod.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
	pod.Spec.SchedulingGates = []corev1.PodSchedulingGate{{Name: "quota"}}
	pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimTemplateName: new("gpu")}, {Name: "nic", ResourceClaimTemplateName: new("nic")}}
	pod.Spec.Containers[0].StartupProbe = &corev1.Probe{PeriodSeconds: 10, FailureThreshold: 1}
	pod.Status = corev1.PodStatus{
		ResourceClaimStatuses: []corev1.PodResourceClaimStatus{{Name: "gpu"}},

		Phase: corev1.PodRunning, Reason: "Evicted", Message: "low on memory", PodIP: "10.0.0.7", HostIP: "10.0.0.1",
		Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}},
	}
	for _, c := range pod.Spec.InitContainers {
		pod.Status.InitContainerStatuses = append(pod.Status.InitContainerStatuses, corev1.ContainerStatus{
			Name: c.Name, Image: c.Image, ImageID: "sha", ContainerID: "id", Started: ptr.To(true), Ready: true, RestartCount: 2,
			State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}, LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 3}},
		})
	}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "app", State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}}}}
	return pod
}

// silence is both answers of AppSilent.
func silence(p *corev1.Pod) string {
	since, silent := podhealth.AppSilent(p)
	return fmt.Sprint(since, silent)
}

func TestASlimPodSaysTheSame(t *testing.T) {
	pod := whole(t)
	got, err := slim(pod.DeepCopy())
	if err != nil {
		t.Fatal(err)
	}
	thin, ok := got.(*corev1.Pod)
	if !ok {
		t.Fatalf("got %T", got)
	}
	pod.ManagedFields = nil
	if diff := cmp.Diff(pod.ObjectMeta, thin.ObjectMeta); diff != "" {
		t.Errorf("metadata (-whole +slim):\n%s", diff)
	}
	unready := func(p *corev1.Pod) *corev1.Pod {
		p = p.DeepCopy()
		p.Status.Conditions, p.Spec.SchedulingGates = nil, nil
		return p
	}
	unpulled := func(p *corev1.Pod) *corev1.Pod {
		p = unready(p)
		p.Status.ContainerStatuses[0].State.Waiting.Reason = "ImagePullBackOff"
		return p
	}
	waiting := func(p *corev1.Pod) *corev1.Pod {
		p = unready(p)
		p.Spec.NodeName = ""
		return p
	}
	probed := func(p *corev1.Pod) *corev1.Pod {
		p = p.DeepCopy()
		p.Status.Reason, p.Status.Conditions[0].Status = "", corev1.ConditionFalse
		p.Status.ContainerStatuses[0].LastTerminationState.Terminated = &corev1.ContainerStateTerminated{}
		return p
	}
	said := func(p *corev1.Pod) []any {
		return []any{
			podbuilder.ConfigOf(p), podbuilder.FlowLabels(p), p.Spec.ServiceAccountName, p.Spec.NodeName, p.Status.PodIP, p.Spec.TerminationGracePeriodSeconds,
			podhealth.IsReady(p), podhealth.IsTerminal(p), podhealth.RuntimeStarted(p), silence(p), podhealth.TerminalCause(p), podhealth.Diagnose(unready(p)),
			podhealth.Diagnose(unpulled(p)), disruption.Tolerations(p), p.Spec.SchedulingGates, podhealth.MissingClaims(waiting(p)), podhealth.LastFailure(probed(p)),
			p.Spec.Containers[0].Lifecycle.PreStop.Exec.Command,
		}
	}
	if diff := cmp.Diff(said(pod), said(thin)); diff != "" {
		t.Errorf("what reconcilers read (-whole +slim):\n%s", diff)
	}
	if thin.Spec.TerminationGracePeriodSeconds == nil {
		t.Error("the grace period of the pod is lost")
	}
	if podbuilder.ConfigOf(thin) == "" {
		t.Error("the pod names no configuration, so this test shows nothing")
	}
	if whole, left := pod.Size(), thin.Size(); left > whole/2 {
		t.Errorf("%d of %d bytes are left", left, whole)
	} else {
		t.Logf("%d of %d bytes are left", left, whole)
	}
}

func TestWhatIsNoPodStaysAsItIs(t *testing.T) {
	secret := &corev1.Secret{Data: map[string][]byte{"a": nil}}
	if got, err := slim(secret); got != any(secret) || err != nil {
		t.Errorf("got %v, error %v", got, err)
	}
}
