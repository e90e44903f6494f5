package podbuilder

import (
	"bytes"
	"cmp"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/spechash"
)

// Revision is what the user asks a worker to be: the template, the flows, the command and whether it may submit.
// Nothing else is in it.
type Revision struct {
	Template corev1.PodTemplateSpec `json:"template"`
	// Flows are sorted, for they are a set.
	Flows []string `json:"flows"`
	// Command is handler.command.argv, and empty for the other handlers.
	Command []string `json:"command,omitempty"`
	// JobsMaySubmit is Enabled or empty, so that Disabled makes no new revision.
	JobsMaySubmit v1alpha1.Switch `json:"jobsMaySubmit,omitempty"`
}

// RevisionOf is what pool asks for now.
func RevisionOf(pool *v1alpha1.WorkerPool) Revision {
	revision := Revision{Template: pool.Spec.Template, Flows: slices.Sorted(slices.Values(pool.Spec.Flows))}
	if command := pool.Spec.Handler.Command; command != nil {
		revision.Command = command.Argv
	}
	if pool.JobsMaySubmit() {
		revision.JobsMaySubmit = v1alpha1.SwitchEnabled
	}
	return revision
}

// WorkerRevision identifies what pool asks a worker to be.
func WorkerRevision(pool *v1alpha1.WorkerPool) (string, error) { return spechash.Of(RevisionOf(pool)) }

// SameRevision says whether two revisions, in JSON, ask for the same: what has the same hash may still be something else.
func SameRevision(a, b []byte) (bool, error) {
	one, err := spechash.CanonicalJSON(a)
	if err != nil {
		return false, err
	}
	other, err := spechash.CanonicalJSON(b)
	if err != nil {
		return false, err
	}
	return bytes.Equal(one, other), nil
}

// History picks the revisions of pool out of all, the oldest first.
func History(pool *v1alpha1.WorkerPool, all []appsv1.ControllerRevision) []appsv1.ControllerRevision {
	own := slices.DeleteFunc(slices.Clone(all), func(c appsv1.ControllerRevision) bool { return !metav1.IsControlledBy(&c, pool) })
	slices.SortFunc(own, func(a, b appsv1.ControllerRevision) int {
		return cmp.Or(cmp.Compare(a.Revision, b.Revision), cmp.Compare(a.Name, b.Name))
	})
	return own
}

// ProducerRevision identifies what the user asks a producer to be: its template, or the absence of one, and the Secrets it mounts.
// An adopted queue is part of it, because an older runtime cannot open one and must be replaced.
func ProducerRevision(flow *v1alpha1.WorkPullingFlow) (string, error) {
	database := flow.Spec.Queue.PostgreSQL
	return spechash.Of(struct {
		Template *corev1.PodTemplateSpec   `json:"template"`
		Secret   string                    `json:"secret,omitempty"`
		Queue    string                    `json:"queue,omitempty"`
		CA       v1alpha1.CASecretRef      `json:"ca,omitzero"`
		Signing  v1alpha1.SigningSecretRef `json:"signing,omitzero"`
	}{flow.Spec.Producer.Template, database.ConnectionSecretRef.Name, adoptedQueueID(flow), database.CASecretRef, flow.Spec.Callback.SigningSecretRef})
}

// Revision identifies the runtime part of a pod.
func (r Runtime) Revision() (string, error) { return spechash.Of(r) }

// TemplateHash identifies a built template in every detail.
func TemplateHash(template *corev1.PodTemplateSpec) (string, error) { return spechash.Of(template) }
