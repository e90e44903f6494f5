package source

import (
	"cmp"
	"slices"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/controllers/internal/runtimeedit"
	"github.com/workpulling/workpulling/controllers/internal/usermetadata"
	"github.com/workpulling/workpulling/controllers/networkpolicy"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// annotationRetry is changed on a Deployment to end its ReplicaSet's back-off, which grows to a
// quarter of an hour. Kubernetes copies the annotation to the ReplicaSet.
const annotationRetry = "workpulling.dev/retry"

// plan is what one reconcile brings about.
type plan struct {
	// objects are written in order, and deployment is the last of them. unwanted are removed.
	objects, unwanted []client.Object
	deployment        *appsv1.Deployment
	// configHash identifies the source's document.
	configHash string
	// restartPending is set while the update policy holds back an edit of the runtime's settings.
	restartPending bool
}

// makePlan decides which objects should exist. It is pure.
func makePlan(o *observation, builder podbuilder.Builder, network networkpolicy.Settings) (p plan, err error) {
	source := o.source
	doc := podbuilder.SourceDocument(source)
	// A flow with deletionPolicy Refuse keeps its intake open, and would never become empty.
	doc.Suspended = doc.Suspended || o.flow != nil && o.flow.DeletionTimestamp != nil
	doc.UsedConsumer = o.usedConsumer()
	var text string
	if text, p.configHash, err = runtimeconfig.Marshal(doc); err != nil {
		return plan{}, err
	}
	metadata := func() metav1.ObjectMeta {
		return metav1.ObjectMeta{Namespace: source.Namespace, Name: runtimeconfig.SourceName(source.Name), Labels: podbuilder.SourceLabels(source)}
	}
	// An older pod would apply only a part of the edit, such as a new consumer without its start. It
	// keeps its document until it is replaced.
	if !slices.ContainsFunc(o.pods, func(pod corev1.Pod) bool { return podhealth.IsReady(&pod) && !understands(&pod.ObjectMeta, doc) }) {
		p.objects = append(p.objects, &corev1.ConfigMap{ObjectMeta: metadata(), Data: map[string]string{"config.json": text}})
	}
	if podbuilder.SourceServiceAccount(source) == runtimeconfig.SourceName(source.Name) {
		account := &corev1.ServiceAccount{ObjectMeta: metadata(), AutomountServiceAccountToken: ptr.To(false)}
		usermetadata.Set(account, source.Spec.ServiceAccountMetadata)
		p.objects = append(p.objects, account)
	}
	if o.unreadable.Found() {
		p.deployment = cmp.Or(o.deployment, &appsv1.Deployment{}) // only for the status
		return p, nil
	}
	if policy := networkpolicy.Source(source, network); network.Enabled {
		p.objects = append(p.objects, policy)
	} else {
		p.unwanted = append(p.unwanted, policy)
	}

	builder.AccountPullSecrets = o.accountPullSecrets
	if p.deployment, err = builder.SourceDeployment(source); err != nil {
		return plan{}, err
	}
	if o.keepsTemplate(&p.deployment.Spec.Template) && understands(&o.deployment.Spec.Template.ObjectMeta, doc) {
		o.deployment.Spec.Template.DeepCopyInto(&p.deployment.Spec.Template)
		running := &corev1.Pod{ObjectMeta: p.deployment.Spec.Template.ObjectMeta, Spec: p.deployment.Spec.Template.Spec}
		p.restartPending = runtimeedit.Pending(running, builder.Options, source.Spec.Runtime.Resources, source.Spec.Runtime.Env)
	}
	usermetadata.Reinherit(&p.deployment.Spec.Template, o.inherited)
	if !o.wantsPod() {
		p.deployment.Spec.Replicas = ptr.To[int32](0)
	}
	if o.refusalEnded {
		metav1.SetMetaDataAnnotation(&p.deployment.ObjectMeta, annotationRetry, source.ResourceVersion)
	}
	p.objects = append(p.objects, p.deployment)
	return p, nil
}

// understands reports whether a pod's runtime knows every setting that a document uses.
func understands(pod *metav1.ObjectMeta, doc runtimeconfig.Source) bool {
	version, _ := strconv.Atoi(pod.Annotations[runtimeconfig.AnnotationSourceVersion]) // absent means 0
	return version >= doc.Version()
}

// usedConsumer returns the consumer that the source last reported, in this reconcile or before.
func (o *observation) usedConsumer() string {
	report := flowstats.Source(o.stats, o.source.Name)
	// The report may be left from a deleted source of the same name.
	if !slices.ContainsFunc(o.pods, func(pod corev1.Pod) bool {
		return pod.Name == report.GetPodName() && !pod.CreationTimestamp.Before(&o.source.CreationTimestamp)
	}) {
		return o.source.Status.Consumer
	}
	return cmp.Or(report.GetConsumer().GetName(), o.source.Status.Consumer)
}

func (o *observation) wantsPod() bool {
	return o.flow != nil && o.flow.Spec.Queue.Type != v1alpha1.QueueMemory
}

// keepsTemplate reports whether the update policy holds back a template that differs only in its
// runtime. The policy protects only pods that work.
func (o *observation) keepsTemplate(desired *corev1.PodTemplateSpec) bool {
	if o.deployment == nil || o.source.Spec.Runtime.UpdatePolicy == v1alpha1.UpdateRolling {
		return false
	}
	observed := &o.deployment.Spec.Template
	blocked := o.refusal.Reason != "" || slices.ContainsFunc(o.pods, func(pod corev1.Pod) bool { return podhealth.RuntimeBlocked(&pod) })
	return observed.Labels[v1alpha1.LabelRevision] == desired.Labels[v1alpha1.LabelRevision] &&
		templateHash(&observed.ObjectMeta) != templateHash(&desired.ObjectMeta) &&
		ptr.Deref(o.deployment.Spec.Replicas, 1) > 0 && !blocked && !o.replacesPodAnyway()
}

// replacesPodAnyway reports whether new inherited metadata or a `kubectl rollout restart` ends the running pod.
func (o *observation) replacesPodAnyway() bool {
	template := usermetadata.Copy(&o.deployment.Spec.Template)
	return runtimeedit.Restarting(template, o.pods) || usermetadata.Reinherit(template, o.inherited)
}

func templateHash(pod *metav1.ObjectMeta) string {
	return pod.Annotations[podbuilder.AnnotationTemplateHash]
}
