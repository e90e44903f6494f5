package podbuilder

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/test/builders"
)

// build returns a worker and a producer that have the same template and runtime settings.
func build(t *testing.T, b Builder, spec corev1.PodSpec, runtime v1alpha1.WorkerRuntimeSpec) map[string]corev1.PodSpec {
	t.Helper()
	spec.Containers = []corev1.Container{{Name: "app"}}
	pool, flow := makePool(), withQueue(makeFlow(), v1alpha1.QueuePostgreSQL)
	pool.Spec.Template.Spec, pool.Spec.Runtime = spec, runtime
	flow.Spec.Producer.Template, flow.Spec.Runtime = &corev1.PodTemplateSpec{Spec: spec}, v1alpha1.ProducerRuntimeSpec(runtime)
	worker, err := b.WorkerPod(pool, "worker")
	if err != nil {
		t.Fatal(err)
	}
	return map[string]corev1.PodSpec{"worker": worker.Spec, "producer": producerOf(t, b, flow).Spec}
}

func producerOf(t *testing.T, b Builder, flow *v1alpha1.WorkPullingFlow) corev1.PodTemplateSpec {
	t.Helper()
	set, err := b.ProducerStatefulSet(flow)
	if err != nil {
		t.Fatal(err)
	}
	return set.Spec.Template
}

func TestOwnResourcesWinOverTheOperators(t *testing.T) {
	limit := func(cpu string) corev1.ResourceRequirements {
		return corev1.ResourceRequirements{Limits: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(cpu)}}
	}
	none := corev1.ResourceRequirements{Requests: corev1.ResourceList{}}
	for name, tc := range map[string]struct {
		operator  *corev1.ResourceRequirements
		own, want corev1.ResourceRequirements
	}{
		"neither":        {want: resources()},
		"the operator's": {operator: ptr.To(limit("1")), want: limit("1")},
		"both":           {operator: ptr.To(limit("1")), own: limit("2"), want: limit("2")},
		"an empty field": {operator: ptr.To(limit("1")), own: none, want: none},
	} {
		b := Builder{Resources: tc.operator}
		for role, spec := range build(t, b, corev1.PodSpec{}, v1alpha1.WorkerRuntimeSpec{Resources: tc.own}) {
			for _, c := range spec.InitContainers {
				if diff := cmp.Diff(tc.want, c.Resources); diff != "" {
					t.Errorf("%s: %s of the %s (-want +got):\n%s", name, c.Name, role, diff)
				}
			}
		}
	}
}

func TestOwnVariablesWinOverTheOperators(t *testing.T) {
	b := Builder{Env: []corev1.EnvVar{{Name: "A", Value: "operator"}, {Name: "B", Value: "operator"}}}
	own := v1alpha1.WorkerRuntimeSpec{Env: []corev1.EnvVar{{Name: "A", Value: "$(B)"}}}
	want := append(environment(), b.Env[1], own.Env[0])
	for role, spec := range build(t, b, corev1.PodSpec{}, own) {
		got := slices.DeleteFunc(spec.InitContainers[len(spec.InitContainers)-1].Env, func(v corev1.EnvVar) bool { return v.Name == runtimeconfig.EnvStartupSocket })
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", role, diff)
		}
	}
}

func TestRuntimePullSecretsTakeNoneFromTheApp(t *testing.T) {
	type secrets = []corev1.LocalObjectReference
	for name, tc := range map[string]struct {
		runtime        []string
		template, want secrets
	}{
		"left to admission": {},
		"the account's":     {runtime: []string{"runtime"}, want: secrets{{Name: "account"}, {Name: "runtime"}}},
		"the template's":    {[]string{"runtime"}, secrets{{Name: "app"}}, secrets{{Name: "app"}, {Name: "runtime"}}},
		"named twice":       {[]string{"runtime"}, secrets{{Name: "runtime"}}, secrets{{Name: "runtime"}}},
	} {
		b := Builder{PullSecrets: tc.runtime, AccountPullSecrets: secrets{{Name: "account"}}}
		for role, spec := range build(t, b, corev1.PodSpec{ImagePullSecrets: tc.template}, v1alpha1.WorkerRuntimeSpec{}) {
			if diff := cmp.Diff(tc.want, spec.ImagePullSecrets); diff != "" {
				t.Errorf("%s: %s (-want +got):\n%s", name, role, diff)
			}
		}
	}
}

func TestPodsAreSpreadByHostAloneWithoutZones(t *testing.T) {
	for role, spec := range build(t, Builder{NoZones: true}, corev1.PodSpec{}, v1alpha1.WorkerRuntimeSpec{}) {
		if got := spec.TopologySpreadConstraints; len(got) != 1 || got[0].TopologyKey != corev1.LabelHostname {
			t.Errorf("%s: %v", role, got)
		}
	}
}

func TestRuntimeTakesThePodsUserUnlessItIsRoot(t *testing.T) {
	for name, tc := range map[string]struct{ pod, want *int64 }{
		"no user": {},
		"a user":  {pod: ptr.To[int64](1000)},
		"root":    {ptr.To[int64](0), ptr.To(imageUser)},
	} {
		template := corev1.PodSpec{SecurityContext: &corev1.PodSecurityContext{RunAsUser: tc.pod}}
		for role, spec := range build(t, Builder{}, template, v1alpha1.WorkerRuntimeSpec{}) {
			for _, c := range spec.InitContainers {
				if got := c.SecurityContext; !ptr.Equal(got.RunAsUser, tc.want) || got.RunAsGroup != nil || spec.SecurityContext.FSGroup != nil {
					t.Errorf("%s: %s of the %s has %v in a pod with %v", name, c.Name, role, got, spec.SecurityContext)
				}
			}
		}
	}
}

func TestLocalQueueStaysWithTheOwnerOfItsFiles(t *testing.T) {
	claim := func(user string) *corev1.PersistentVolumeClaim {
		return &corev1.PersistentVolumeClaim{Annotations: map[string]string{AnnotationVolumeUser: user}}
	}
	// A zero id is an absent one.
	type result struct {
		RunAsUser, FSGroup int64
		Recorded           string
	}
	for name, tc := range map[string]struct {
		podUser int64
		volume  Volume
		want    result
	}{
		"a new volume":                   {0, Volume{}, result{0, imageUser, ""}},
		"a new volume and a user":        {1000, Volume{}, result{0, imageUser, "1000"}},
		"the same user":                  {1000, Volume{Claim: claim("1000")}, result{0, imageUser, "1000"}},
		"another user":                   {2000, Volume{Claim: claim("1000")}, result{1000, imageUser, "1000"}},
		"the user was removed":           {0, Volume{Claim: claim("1000")}, result{1000, imageUser, "1000"}},
		"a volume of the first release":  {1000, Volume{Claim: &corev1.PersistentVolumeClaim{}}, result{imageUser, imageUser, ""}},
		"a claim that names root":        {1000, Volume{Claim: claim("0")}, result{imageUser, imageUser, ""}},
		"assigned ids":                   {0, Volume{AssignedIDs: true}, result{}},
		"assigned ids and an old volume": {1000, Volume{Claim: claim(""), AssignedIDs: true}, result{}},
	} {
		flow, security := makeFlow(), &corev1.PodSecurityContext{}
		if tc.podUser != 0 {
			security.RunAsUser = &tc.podUser
		}
		flow.Spec.Producer.Template = &corev1.PodTemplateSpec{Spec: corev1.PodSpec{SecurityContext: security}}
		set, err := Builder{Volume: tc.volume}.ProducerStatefulSet(flow)
		if err != nil {
			t.Fatal(err)
		}
		spec := set.Spec.Template.Spec
		got := result{
			ptr.Deref(spec.Containers[0].SecurityContext.RunAsUser, 0), ptr.Deref(spec.SecurityContext.FSGroup, 0),
			set.Spec.VolumeClaimTemplates[0].Annotations[AnnotationVolumeUser],
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestOnlyAMemoryProducerBlocksNodeAutoscalers(t *testing.T) {
	b := Builder{EvictionHints: true}
	for _, kind := range []v1alpha1.QueueType{v1alpha1.QueueLocal, v1alpha1.QueuePostgreSQL} {
		template := producerOf(t, b, withQueue(makeFlow(), kind))
		var emptyDirs []string
		for _, v := range template.Spec.Volumes {
			if v.EmptyDir != nil {
				emptyDirs = append(emptyDirs, v.Name)
			}
		}
		if got := template.Annotations; got[annotationLocalVolumes] != strings.Join(emptyDirs, ",") || got[AnnotationDoNotDisrupt] != "" {
			t.Errorf("a %s producer with the emptyDirs %v has the annotations %v", kind, emptyDirs, got)
		}
	}
	flow := withQueue(makeFlow(), v1alpha1.QueueMemory)
	if got := producerOf(t, b, flow).Annotations; got[v1alpha1.AnnotationSafeToEvict] != "false" || got[AnnotationDoNotDisrupt] != "true" {
		t.Errorf("a Memory producer has the annotations %v", got)
	}
	flow.Spec.Producer.Template = &corev1.PodTemplateSpec{}
	flow.Spec.Producer.Template.Annotations = map[string]string{v1alpha1.AnnotationSafeToEvict: "true"}
	if got := producerOf(t, b, flow).Annotations[v1alpha1.AnnotationSafeToEvict]; got != "true" {
		t.Errorf("the template's annotation became %q", got)
	}
}

func TestOnlyTheRuntimeOfANewPodGetsTheSigningSecret(t *testing.T) {
	flow := makeFlow()
	flow.Spec.Producer.Template = &corev1.PodTemplateSpec{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "app"}}}}
	unsigned := producerOf(t, Builder{}, flow)
	flow.Spec.Callback = v1alpha1.CallbackSpec{URL: "http://shop.test/", SigningSecretRef: v1alpha1.SigningSecretRef{Name: "hook", Key: "k"}}
	signed := producerOf(t, Builder{}, flow)
	if signed.Labels[v1alpha1.LabelRevision] == unsigned.Labels[v1alpha1.LabelRevision] {
		t.Error("the revision is unchanged, so no pod would mount the Secret")
	}
	if diff := cmp.Diff(unsigned.Spec.Containers, signed.Spec.Containers); diff != "" {
		t.Errorf("the app has changed:\n%s", diff)
	}
	mounts, volumes := signed.Spec.InitContainers[0].VolumeMounts, signed.Spec.Volumes
	secret := volumes[len(volumes)-1].Projected.Sources[0].Secret
	got := []string{
		secret.Name, secret.Items[0].Key, mounts[len(mounts)-1].MountPath + "/" + secret.Items[0].Path,
		ProducerDocument(flow, runtimeconfig.IntakeOpen).CallbackURL,
	}
	if diff := cmp.Diff([]string{"hook", "k", runtimeconfig.SigningSecretFile, "signed+http://shop.test/"}, got); diff != "" {
		t.Errorf("Secret, key, file and the URL that an older runtime sees (-want +got):\n%s", diff)
	}
}

// Producers of earlier releases read the document too, so its key keeps its meaning.
func TestRetriesExpireUnlessTheFlowSaysRetry(t *testing.T) {
	for policy, want := range map[v1alpha1.ExpiryPolicy]bool{"": true, v1alpha1.ExpiryDeadLetter: true, v1alpha1.ExpiryRetry: false} {
		flow := &v1alpha1.WorkPullingFlow{}
		flow.Spec.Redelivery.AfterExpiry = policy
		if got := ProducerDocument(flow, runtimeconfig.IntakeOpen).ExpireRetries; got != want {
			t.Errorf("with afterExpiry %q, expireRetries is %v", policy, got)
		}
	}
}

func TestAWindowHoldsTheConcurrency(t *testing.T) {
	for concurrency, want := range map[int32]int{1: 50, 50: 50, 100: 100} {
		pool := builders.MakePool("packers", "shop", "orders").Concurrency(concurrency).Obj()
		if got := WorkerDocument(pool).Window; got != want {
			t.Errorf("with the concurrency %d, the window is %d, want %d", concurrency, got, want)
		}
	}
}

func TestTheDefaultsOfRetention(t *testing.T) {
	type retention struct {
		Window, MaxBytes int64
		IDsFollowResults bool
	}
	for spec, want := range map[string]retention{
		`{}`:                                             {Window: 600},
		`{deduplicationWindowSeconds: 5}`:                {Window: 5},
		`{results: {}}`:                                  {600, 1 << 30, true},
		`{results: {maxBytes: 4096}}`:                    {600, 4096, true},
		`{results: {}, queue: {type: Memory}}`:           {600, 1 << 30, true},
		`{results: {}, queue: {local: {size: 50G}}}`:     {600, 5e9, true},
		`{results: {}, deduplicationWindowSeconds: 600}`: {600, 1 << 30, false},
		`{results: {maxResultBytes: 8388608}, queue: {local: {size: 64Mi}}}`: {600, 8388608 + 512, true},
	} {
		flow := makeFlow()
		if err := yaml.Unmarshal([]byte(spec), &flow.Spec); err != nil {
			t.Fatal(err)
		}
		doc := ProducerDocument(flow, runtimeconfig.IntakeOpen)
		if diff := cmp.Diff(want, retention{doc.DeduplicationSec, doc.ResultsMaxBytes, doc.IDsFollowResults}); diff != "" {
			t.Errorf("%s (-want +got):\n%s", spec, diff)
		}
	}
}
