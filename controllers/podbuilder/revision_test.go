package podbuilder

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

// TestRevision is numaflow's lesson: an edit that is none of the template's must not replace a pod.
func TestRevision(t *testing.T) {
	base, err := WorkerRevision(makePool())
	if err != nil {
		t.Fatal(err)
	}
	cases := map[string]struct {
		edit        func(*v1alpha1.WorkerPool)
		wantChanged bool
	}{
		"replicas":      {edit: func(p *v1alpha1.WorkerPool) { p.Spec.Replicas = ptr.To[int32](9) }},
		"window":        {edit: func(p *v1alpha1.WorkerPool) { p.Spec.FlowControlWindow = 7 }},
		"resend":        {edit: func(p *v1alpha1.WorkerPool) { p.Spec.ResendIntervalMilliseconds = 9 }},
		"concurrency":   {edit: func(p *v1alpha1.WorkerPool) { p.Spec.Concurrency = 9 }},
		"handler":       {edit: func(p *v1alpha1.WorkerPool) { p.Spec.Handler.HTTP = &v1alpha1.HTTPHandlerSpec{Port: 1} }},
		"drain":         {edit: func(p *v1alpha1.WorkerPool) { p.Spec.Drain.TimeoutSeconds = 9 }},
		"surge":         {edit: func(p *v1alpha1.WorkerPool) { p.Spec.Update.MaxSurge = ptr.To(intstr.FromInt32(9)) }},
		"paused":        {edit: func(p *v1alpha1.WorkerPool) { p.Spec.Paused = v1alpha1.SwitchEnabled }},
		"update policy": {edit: func(p *v1alpha1.WorkerPool) { p.Spec.Runtime.UpdatePolicy = v1alpha1.UpdateRolling }},
		"runtime":       {edit: func(p *v1alpha1.WorkerPool) { p.Spec.Runtime.Resources = corev1.ResourceRequirements{} }},
		"empty map":     {edit: func(p *v1alpha1.WorkerPool) { p.Spec.Template.Spec.NodeSelector = map[string]string{} }},
		"no resources": {edit: func(p *v1alpha1.WorkerPool) {
			p.Spec.Template.Spec.Containers[0].Resources = corev1.ResourceRequirements{}
		}},
		"no submits":  {edit: func(p *v1alpha1.WorkerPool) { p.Spec.JobsMaySubmit = v1alpha1.SwitchDisabled }},
		"submits":     {edit: func(p *v1alpha1.WorkerPool) { p.Spec.JobsMaySubmit = v1alpha1.SwitchEnabled }, wantChanged: true},
		"image":       {edit: func(p *v1alpha1.WorkerPool) { p.Spec.Template.Spec.Containers[0].Image = "x" }, wantChanged: true},
		"label":       {edit: func(p *v1alpha1.WorkerPool) { p.Spec.Template.Labels["team"] = "x" }, wantChanged: true},
		"flow":        {edit: func(p *v1alpha1.WorkerPool) { p.Spec.Flows = []string{"other"} }, wantChanged: true},
		"second flow": {edit: func(p *v1alpha1.WorkerPool) { p.Spec.Flows = append(p.Spec.Flows, "other") }, wantChanged: true},
		"dedup":       {edit: func(p *v1alpha1.WorkerPool) { p.Spec.Dedup.MaxProducers = ptr.To[int32](7) }},
		"request": {edit: func(p *v1alpha1.WorkerPool) {
			p.Spec.Template.Spec.Containers[0].Resources.Requests = corev1.ResourceList{"cpu": resource.MustParse("1")}
		}, wantChanged: true},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			pool := makePool()
			tc.edit(pool)
			got, err := WorkerRevision(pool)
			if err != nil {
				t.Fatal(err)
			}
			if changed := got != base; changed != tc.wantChanged {
				t.Errorf("revision changed: %v, want %v", changed, tc.wantChanged)
			}
		})
	}
}

// flows is a set: writing it in another order replaces no worker.
func TestTheOrderOfFlowsIsNoRevision(t *testing.T) {
	pool, other := makePool(), makePool()
	pool.Spec.Flows, other.Spec.Flows = []string{"orders", "returns"}, []string{"returns", "orders"}
	one, err := WorkerRevision(pool)
	if err != nil {
		t.Fatal(err)
	}
	if two, err := WorkerRevision(other); err != nil || one != two {
		t.Errorf("revisions %s and %s, %v", one, two, err)
	}
}

func TestRuntimeRevision(t *testing.T) {
	runtime := Runtime{Image: image, Resources: resources()}
	base, err := runtime.Revision()
	if err != nil {
		t.Fatal(err)
	}
	runtime.Image = "workpulling/runtime:v0.2.0"
	if got, err := runtime.Revision(); err != nil || got == base {
		t.Errorf("revision %q, error %v: a new image must have a new revision", got, err)
	}
}

// What the operator adds to pods is in no revision, so an upgrade that adds more replaces no pod. These are the revisions of the first version.
func TestRevisionsAreThoseOfEarlierVersions(t *testing.T) {
	flow := withProducerApp(makeFlow())
	for name, tc := range map[string]struct {
		revision func() (string, error)
		want     string
	}{
		"worker":                  {func() (string, error) { return WorkerRevision(makePool()) }, "6cc65dbc48"},
		"worker with a hook":      {func() (string, error) { return WorkerRevision(withHook(makePool())) }, "5858f9495f"},
		"producer":                {func() (string, error) { return ProducerRevision(flow) }, "748b56969b"},
		"producer without an app": {func() (string, error) { return ProducerRevision(makeFlow()) }, "5859f96865"},
		"producer of a shared queue": {func() (string, error) {
			return ProducerRevision(withQueue(withProducerApp(makeFlow()), v1alpha1.QueuePostgreSQL))
		}, "87f4bcccb"},
		"runtime with the default resources": {Builder{Image: image}.WorkerRuntime(&v1alpha1.WorkerPool{}).Revision, "5ffff44465"},
	} {
		t.Run(name, func(t *testing.T) {
			if got, err := tc.revision(); err != nil || got != tc.want {
				t.Errorf("revision %s, %v; want %s: every pool would roll at the upgrade", got, err, tc.want)
			}
		})
	}
}

// A pod that is told where to go is told nothing else.
func TestSpreadLeavesTheTemplatesWord(t *testing.T) {
	own := []corev1.TopologySpreadConstraint{{MaxSkew: 3, TopologyKey: "rack", WhenUnsatisfiable: corev1.DoNotSchedule}}
	for name, tc := range map[string]struct {
		edit func(*corev1.PodSpec)
		want []corev1.TopologySpreadConstraint
	}{
		"constraints":   {func(s *corev1.PodSpec) { s.TopologySpreadConstraints = own }, own},
		"anti-affinity": {func(s *corev1.PodSpec) { s.Affinity = &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{}} }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			pool, flow := makePool(), withQueue(withProducerApp(makeFlow()), v1alpha1.QueuePostgreSQL)
			tc.edit(&pool.Spec.Template.Spec)
			tc.edit(&flow.Spec.Producer.Template.Spec)
			pod, err := WorkerPod(pool, image, "resize-x7k2p")
			if err != nil {
				t.Fatal(err)
			}
			set, err := ProducerStatefulSet(flow, image, corev1.ReadWriteOnce)
			if err != nil {
				t.Fatal(err)
			}
			for who, got := range map[string][]corev1.TopologySpreadConstraint{
				"worker": pod.Spec.TopologySpreadConstraints, "producer": set.Spec.Template.Spec.TopologySpreadConstraints,
			} {
				if diff := cmp.Diff(tc.want, got); diff != "" {
					t.Errorf("%s (-want +got):\n%s", who, diff)
				}
			}
		})
	}
}
