package podbuilder

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/mesh"
)

// annotatedPods returns a pod of each role whose template has the annotations.
func annotatedPods(t *testing.T, annotations map[string]string) map[string]corev1.PodTemplateSpec {
	t.Helper()
	pool, flow, source := makePool(), makeFlow(), makeSource()
	template := &corev1.PodTemplateSpec{Annotations: annotations}
	pool.Spec.Template.Annotations, flow.Spec.Producer.Template, source.Spec.Template = annotations, template, template
	pool.Spec.Handler.HTTP, pool.Spec.Handler.Command = nil, &v1alpha1.CommandHandlerSpec{Argv: []string{"resize"}}
	b := Builder{Image: image}
	pod, podErr := b.WorkerPod(pool, "resize-x7k2p")
	set, setErr := b.ProducerStatefulSet(flow)
	deployment, deploymentErr := b.SourceDeployment(source)
	if err := errors.Join(podErr, setErr, deploymentErr); err != nil {
		t.Fatal(err)
	}
	return map[string]corev1.PodTemplateSpec{
		"worker": {ObjectMeta: pod.ObjectMeta, Spec: pod.Spec}, "producer": set.Spec.Template, "source": deployment.Spec.Template,
	}
}

func TestLinkerdsProxyIsNativeUnlessTheTemplateDecides(t *testing.T) {
	const native, wait = "linkerd.io/proxy-enable-native-sidecar", "config.alpha.linkerd.io/proxy-wait-before-exit-seconds"
	for _, own := range []map[string]string{
		nil, {"config.alpha." + native: "false"}, {"config.beta." + native: "false"}, {"config." + native: "false"}, {wait: "600"},
	} {
		want := own
		if own == nil {
			want = map[string]string{"config.alpha." + native: "true", wait: "0"}
		}
		for role, pod := range annotatedPods(t, own) {
			got := map[string]string{}
			for key, value := range pod.Annotations {
				if strings.Contains(key, "linkerd.io/") {
					got[key] = value
				}
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s (-want +got):\n%s", role, diff)
			}
		}
	}
}

func TestOnlyTheControlPortBypassesIstioUnlessTheTemplateDecides(t *testing.T) {
	for role, pod := range annotatedPods(t, nil) {
		if got := mesh.BypassesIstio(&pod, 9443); got != (role == "worker") {
			t.Errorf("%s: port 9443 bypasses the proxy: %t", role, got)
		}
	}
	for _, own := range []string{"", "8080"} {
		pod := annotatedPods(t, map[string]string{mesh.IstioExcludedPorts: own})["worker"]
		if got := pod.Annotations[mesh.IstioExcludedPorts]; got != own {
			t.Errorf("the excluded ports are %q, want %q", got, own)
		}
	}
}

func TestTheRuntimeHasASeccompProfileExceptUnderAnyUID(t *testing.T) {
	for scc, want := range map[string]bool{"": true, "nonroot-v2": true, "anyuid": false} {
		for role, pod := range annotatedPods(t, map[string]string{"openshift.io/required-scc": scc}) {
			for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
				if c.Image == image && (c.SecurityContext.SeccompProfile != nil) != want {
					t.Errorf("%s under %q: container %s has the profile %v", role, scc, c.Name, c.SecurityContext.SeccompProfile)
				}
			}
		}
	}
}
