package podbuilder

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

func podWithProbes(t *testing.T, fields string) (*corev1.Pod, error) {
	t.Helper()
	pool := makePool()
	pool.Spec.Template.Spec.Containers = []corev1.Container{{Name: "app", Ports: []corev1.ContainerPort{{Name: "admin", ContainerPort: 81}}}}
	if err := yaml.UnmarshalStrict([]byte("{"+fields+"}"), &pool.Spec.Template.Spec.Containers[0]); err != nil {
		t.Fatal(err)
	}
	return WorkerPod(pool, image, "worker")
}

func TestAFailedProbeDoesNotWaitForTheLongestJob(t *testing.T) {
	for name, tc := range map[string]struct{ pod, probe, want *int64 }{
		"defaults":            {want: new(int64(30))},
		"the probe's own":     {probe: new(int64(600)), want: new(int64(600))},
		"a shorter pod grace": {pod: new(int64(5))},
	} {
		pool := makePool()
		probe := &corev1.Probe{TerminationGracePeriodSeconds: tc.probe, GRPC: &corev1.GRPCAction{Port: 81}}
		spec := &pool.Spec.Template.Spec
		spec.TerminationGracePeriodSeconds, spec.Containers[0].LivenessProbe, spec.Containers[0].StartupProbe = tc.pod, probe, probe
		pod, err := WorkerPod(pool, image, "worker")
		if err != nil {
			t.Fatal(err)
		}
		app := pod.Spec.Containers[0]
		got := []*int64{app.LivenessProbe.TerminationGracePeriodSeconds, app.StartupProbe.TerminationGracePeriodSeconds, probe.TerminationGracePeriodSeconds}
		if diff := cmp.Diff([]*int64{tc.want, tc.want, tc.probe}, got); diff != "" {
			t.Errorf("%s: the pod's probes and the template's (-want +got):\n%s", name, diff)
		}
	}
}

func TestSidecarIsToldTheProbes(t *testing.T) {
	const (
		thresholds = `"successThreshold":1,"failureThreshold":3}}`
		defaults   = `"timeoutSeconds":1,"periodSeconds":10,` + thresholds
		reported   = `[{"container":"app","readiness":{"kind":"reported",`
		wrapper    = runtimeconfig.PrestopBin + ` -probe={"container":"app"`
	)
	type result struct{ Variable, ReadinessCommand string }
	for fields, want := range map[string]result{
		`livenessProbe: {exec: {command: [check]}}`: {},
		`startupProbe: {httpGet: {port: admin, path: "/$(X)", scheme: HTTPS}}`: {
			Variable: `[{"container":"app","startup":{"kind":"httpGet","port":81,"tls":true,"path":"/\u0024(X)",` + defaults + `]`,
		},
		`readinessProbe: {grpc: {port: 82, service: jobs}}`: {
			Variable: `[{"container":"app","readiness":{"kind":"grpc","port":82,"service":"jobs",` + defaults + `]`,
		},
		`readinessProbe: {exec: {command: [check, "$(X)"]}}`: {
			reported + thresholds + `]`, wrapper + `,"readiness":{"kind":"exec",` + defaults + ` -- check $(X)`,
		},
		`startupProbe: {exec: {command: [check]}}`: {
			reported + `"successThreshold":1,"failureThreshold":1}}]`, wrapper + `} --`,
		},
		`startupProbe: {exec: {command: [check]}}, readinessProbe: {tcpSocket: {port: admin}}`: {
			reported + thresholds + `]`, wrapper + `,"readiness":{"kind":"tcpSocket","port":81,` + defaults + ` --`,
		},
	} {
		pod, err := podWithProbes(t, fields)
		if err != nil {
			t.Fatal(err)
		}
		var got result
		for _, variable := range pod.Spec.InitContainers[0].Env {
			if variable.Name == runtimeconfig.EnvProbes {
				got.Variable = variable.Value
			}
		}
		if probe := pod.Spec.Containers[0].ReadinessProbe; isExec(probe) {
			got.ReadinessCommand = strings.Join(probe.Exec.Command, " ")
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", fields, diff)
		}
	}
}

func TestProbeThatCannotPassIsATemplateError(t *testing.T) {
	for fields, want := range map[string]string{
		`readinessProbe: {tcpSocket: {port: web}}`: `readinessProbe.tcpSocket.port is "web"`,
		`startupProbe: {exec: {}}`:                 `startupProbe needs one of`,
	} {
		_, err := podWithProbes(t, fields)
		if got, ok := errors.AsType[*TemplateError](err); !ok || !strings.Contains(got.Problem, want) {
			t.Errorf("%s: got %v, want %s", fields, err, want)
		}
	}
}
