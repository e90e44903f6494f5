// Package connect works out what an app needs to submit to a flow, and writes it as a script.
// It only reads the cluster.
package connect

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/dynamic"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// Request names a flow and the app that is to submit to it.
type Request struct {
	Flow, Namespace string
	// Kind, Name and AppNamespace identify the app.
	Kind               Kind
	Name, AppNamespace string
	// Containers get the token. If it is empty, the pod template must leave no doubt.
	Containers []string
	// DefaultAccount is Replace, Share or empty. It applies to an app under the account "default".
	DefaultAccount string
	// Separate keeps the ids and jobs of the account apart from those of the flow's app.
	Separate bool
}

// Plan is what the app needs.
type Plan struct {
	Request
	// Notes are consequences that the user should know.
	Notes []string

	// labels are the flow's inherited ones. Its annotations are left out, because they can attach a cloud identity.
	labels map[string]string

	account    string
	newAccount *corev1.ServiceAccount // nil unless the script applies the account
	moves      bool                   // the app's template must name the account
	roles      []string               // the names of those that the script applies
	bind       bool                   // the script applies the RoleBinding
	grantor    string                 // the caller, if it needs grantorRole for the script
	label      bool                   // the app's namespace must subscribe to the CA
	containers []container
	// pool is nil unless the app is one. operations are its JSON patch, each in YAML.
	pool       *v1alpha1.WorkerPool
	operations []string
}

// container is a container of the app with the mounts that the patch gives it.
type container struct {
	Name      string
	Token, CA bool
}

// Read returns the plan for a request.
func Read(ctx context.Context, c dynamic.Interface, request Request) (*Plan, error) {
	r, p := reader{c}, &Plan{Request: request}
	var flow struct {
		Spec struct {
			InheritedMetadata metav1.ObjectMeta `json:"inheritedMetadata"`
		} `json:"spec"`
	}
	if err := r.get(ctx, flows, p.Namespace, p.Flow, &flow); err != nil {
		return nil, err
	}
	p.labels = flow.Spec.InheritedMetadata.Labels
	var object unstructured.Unstructured
	if err := r.get(ctx, p.Kind.resource, p.AppNamespace, p.Name, &object.Object); err != nil {
		return nil, fmt.Errorf("%w; --app-namespace selects the %s's namespace", err, p.Kind.Name)
	}
	var app workload
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &app); err != nil {
		return nil, err
	}
	if p.Kind == poolKind {
		p.pool = &v1alpha1.WorkerPool{}
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, p.pool); err != nil {
			return nil, err
		}
	}
	if p.hasRightFromSpec() {
		if p.Separate {
			return nil, fmt.Errorf("spec.jobsMaySubmit makes the pool %s part of the flow's app; remove that field, and repeat the command", p.Name)
		}
		p.notef("Nothing is missing: spec.jobsMaySubmit lets the pool %s submit to its flow %s.", p.Name, p.Flow)
		return p, nil
	}
	template := app.template()
	if p.pool == nil || !p.pool.JobsMaySubmit() { // otherwise the operator mounts the files
		if err := p.planMounts(template); err != nil {
			return nil, err
		}
	}
	if err := p.planAccount(ctx, r, cmp.Or(template.Spec.ServiceAccountName, template.Spec.DeprecatedServiceAccount)); err != nil {
		return nil, err
	}
	if p.pool != nil {
		if err := p.planPool(ctx, r, object.Object); err != nil {
			return nil, err
		}
	}
	if err := p.planRights(ctx, r); err != nil {
		return nil, err
	}
	if p.patchesApp() && app.Spec.UpdateStrategy.Type == string(appsv1.OnDeleteStatefulSetStrategyType) {
		p.notef("The StatefulSet's update strategy is OnDelete, so each pod gets the token only after you delete it.")
	}
	if p.AppNamespace != p.Namespace {
		p.planCA(ctx, r)
	} else if p.Kind != deploymentKind {
		p.warnOfCannotWake(ctx, r)
	}
	if p.isEmpty() {
		p.notef("Nothing is missing: the %s %s is already connected to the flow %s.", p.Kind.Name, p.Name, p.Flow)
	}
	return p, nil
}

func (p *Plan) patchesApp() bool {
	return p.moves || slices.ContainsFunc(p.containers, func(c container) bool { return c.Token || c.CA })
}

func (p *Plan) appliesObjects() bool { return p.newAccount != nil || len(p.roles) > 0 || p.bind }

func (p *Plan) isEmpty() bool { return !p.label && !p.appliesObjects() && !p.patchesApp() }

func (p *Plan) notef(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

func (p *Plan) planMounts(template *corev1.PodTemplateSpec) error {
	var all, connected []string
	for _, c := range template.Spec.Containers {
		all = append(all, c.Name)
		if mountAt(c, runtimeconfig.TokenDir) != nil {
			connected = append(connected, c.Name)
		}
	}
	chosen := p.Containers
	if len(chosen) == 0 {
		chosen = connected
	}
	if len(chosen) == 0 {
		preferred := template.Annotations["kubectl.kubernetes.io/default-container"]
		if preferred == "" && p.Kind == poolKind && slices.Contains(all, "app") { // where a pool runs its command
			preferred = "app"
		}
		if len(all) > 1 && preferred == "" {
			return fmt.Errorf("the %s has the containers %s; name each one that submits with --container", p.Kind.Name, strings.Join(all, ", "))
		}
		chosen = []string{cmp.Or(preferred, all[0])}
	}
	tokenVolume, caVolume := p.Kind.volumeNames()
	for _, name := range slices.Compact(slices.Sorted(slices.Values(chosen))) {
		at := slices.Index(all, name)
		if at < 0 {
			return fmt.Errorf("the %s has no container %s, only %s", p.Kind.Name, name, strings.Join(all, ", "))
		}
		token, err := p.patchesMount(&template.Spec, at, runtimeconfig.TokenDir, tokenVolume, holdsToken)
		if err != nil {
			return err
		}
		ca, err := p.patchesMount(&template.Spec, at, runtimeconfig.CADir, caVolume, holdsCA)
		if err != nil {
			return err
		}
		p.containers = append(p.containers, container{Name: name, Token: token, CA: ca})
	}
	return nil
}

// patchesMount reports whether the patch mounts the volume ours at dir. A suitable volume of the
// user's is left alone, because a change to it would be undone by their next apply.
func (p *Plan) patchesMount(pod *corev1.PodSpec, at int, dir, ours string, suits func(corev1.Volume) bool) (bool, error) {
	c, name := pod.Containers[at], ours
	for _, mount := range c.VolumeMounts {
		// The kubelet does not update a subPath, so the file would expire.
		if strings.HasPrefix(path.Clean(mount.MountPath)+"/", dir+"/") && mount.SubPath+mount.SubPathExpr != "" {
			return false, fmt.Errorf("container %s mounts %s with a subPath, which misses rotations; remove that mount", c.Name, mount.MountPath)
		}
	}
	mount := mountAt(c, dir)
	if mount != nil {
		name = mount.Name
	}
	if slices.ContainsFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == name && !suits(v) }) {
		return false, fmt.Errorf("the volume %s does not hold what container %s needs at %s; remove it from the %s", name, c.Name, dir, p.Kind.Name)
	}
	isComplete := mount != nil && slices.ContainsFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == name })
	return name == ours && !isComplete, nil
}

func mountAt(c corev1.Container, dir string) *corev1.VolumeMount {
	for _, mount := range c.VolumeMounts {
		if path.Clean(mount.MountPath) == dir {
			return &mount
		}
	}
	return nil
}

func holdsToken(v corev1.Volume) bool {
	return v.Projected != nil && slices.ContainsFunc(v.Projected.Sources, func(s corev1.VolumeProjection) bool {
		token := s.ServiceAccountToken
		return token != nil && token.Audience == runtimeconfig.TokenAudience && token.Path == path.Base(runtimeconfig.TokenFile)
	})
}

func holdsCA(v corev1.Volume) bool {
	return v.ConfigMap != nil && v.ConfigMap.Name == runtimeconfig.CAConfigMapName
}

// planCA subscribes the app's namespace to the CA. It keeps a label that is there, on which other apps depend.
func (p *Plan) planCA(ctx context.Context, r reader) {
	// A user who may not read the namespace cannot label it either, so the ConfigMap decides then.
	var namespace corev1.Namespace
	unreadable := r.get(ctx, namespaces, "", p.AppNamespace, &namespace) != nil
	hasCA := r.get(ctx, configMaps, p.AppNamespace, runtimeconfig.CAConfigMapName, &struct{}{}) == nil
	from := namespace.Labels[v1alpha1.LabelCAFrom]
	p.label = from == "" && (!unreadable || !hasCA)
	if p.label {
		p.notef("The first command needs a cluster administrator: kubectl label namespace %s %s=%s. "+
			"If it is refused, nothing changes. Have it run for you, and repeat connect.", p.AppNamespace, v1alpha1.LabelCAFrom, p.Namespace)
	}
	if from != "" && from != p.Namespace {
		p.notef("Namespace %s keeps its label %s=%s. That CA verifies this flow too, unless namespace %s has a cert-manager Issuer of its own.",
			p.AppNamespace, v1alpha1.LabelCAFrom, from, p.Namespace)
	}
	if !hasCA {
		p.notef("New pods wait for the ConfigMap %s in namespace %s. A namespaced install creates it only in its watchNamespaces.",
			runtimeconfig.CAConfigMapName, p.AppNamespace)
	}
	p.notef("The app must name the namespace %s in its client, and any NetworkPolicy there must admit it.", p.Namespace)
}
