package rollout

import (
	"encoding/json"
	"fmt"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/kube/decoding"
)

// AnnotationRestartedAt, in a template, is what a restart changes. It is that of kubectl.
const AnnotationRestartedAt = "kubectl.kubernetes.io/restartedAt"

// operation is one of a JSON patch.
type operation struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Value any    `json:"value,omitempty"`
}

// Same says whether the pool asks for the revision already.
func Same(pool *v1alpha1.WorkerPool, to *appsv1.ControllerRevision) (bool, error) {
	if decoding.SpecError(pool) != nil {
		return false, nil //nolint:nilerr // no revision is made of such a spec
	}
	asked, err := json.Marshal(podbuilder.RevisionOf(pool))
	if err != nil {
		return false, fmt.Errorf("encoding the template: %w", err)
	}
	return podbuilder.SameRevision(asked, to.Data.Raw)
}

// UndoPatch is the JSON patch that gives pool the template, the flows, jobsMaySubmit, the command or the handler's
// address, and the change cause of a revision, as long as nobody has written the pool since it was read.
func UndoPatch(pool *v1alpha1.WorkerPool, to *appsv1.ControllerRevision) ([]byte, error) {
	var held struct {
		Template      json.RawMessage `json:"template"`
		Flows         json.RawMessage `json:"flows"`
		Command       []string        `json:"command"`
		JobsMaySubmit v1alpha1.Switch `json:"jobsMaySubmit"`
	}
	if err := json.Unmarshal(to.Data.Raw, &held); err != nil || held.Template == nil || held.Flows == nil {
		return nil, fmt.Errorf("ControllerRevision %s holds no template and flows: %w", to.Name, err)
	}
	patch := []operation{
		{"replace", "/metadata/resourceVersion", pool.ResourceVersion},
		{"replace", "/spec/template", held.Template},
		{"replace", "/spec/flows", held.Flows},
	}
	if held.JobsMaySubmit != "" {
		patch = append(patch, operation{"add", "/spec/jobsMaySubmit", held.JobsMaySubmit})
	} else if pool.JobsMaySubmit() {
		patch = append(patch, operation{Op: "remove", Path: "/spec/jobsMaySubmit"})
	}
	switch handler := pool.Spec.Handler; {
	case held.Command != nil:
		command := &v1alpha1.CommandHandlerSpec{Argv: held.Command, TimeoutSeconds: pool.HandlerTimeoutSeconds()}
		if handler.Command != nil {
			command.DrainSignal = handler.Command.DrainSignal
		}
		handler.Command, handler.HTTP, handler.Stream = command, nil, nil
		patch = append(patch, operation{"add", "/spec/handler", handler})
	case handler.Command != nil:
		return nil, fmt.Errorf("revision %d used an http or stream handler, whose settings a revision does not record: apply the earlier manifest instead",
			to.Revision)
	case handler.HTTP != nil && to.Annotations[v1alpha1.AnnotationHTTPHandler] != "":
		http := *handler.HTTP
		if err := json.Unmarshal([]byte(to.Annotations[v1alpha1.AnnotationHTTPHandler]), &http); err != nil {
			return nil, fmt.Errorf("reading the annotation %s of ControllerRevision %s: %w", v1alpha1.AnnotationHTTPHandler, to.Name, err)
		}
		patch = append(patch, operation{"replace", "/spec/handler/http", http})
	}
	const path = "/metadata/annotations/kubernetes.io~1change-cause"
	_, has := pool.Annotations[v1alpha1.AnnotationChangeCause]
	cause, wants := to.Annotations[v1alpha1.AnnotationChangeCause]
	switch {
	case wants && len(decoding.StoredAnnotations(pool)) == 0:
		patch = append(patch, operation{"add", "/metadata/annotations", map[string]string{v1alpha1.AnnotationChangeCause: cause}})
	case wants:
		patch = append(patch, operation{"add", path, cause})
	case has:
		patch = append(patch, operation{Op: "remove", Path: path})
	}
	return json.Marshal(patch)
}

// RestartPatch is the merge patch that replaces every worker, by another template that says nothing else.
func RestartPatch(now time.Time) ([]byte, error) {
	return json.Marshal(map[string]any{"spec": map[string]any{"template": map[string]any{"metadata": map[string]any{
		"annotations": map[string]string{AnnotationRestartedAt: now.Format(time.RFC3339)},
	}}}})
}

// PausePatch is the merge patch that holds rollouts, or lets them go on.
func PausePatch(paused v1alpha1.Switch) ([]byte, error) {
	return json.Marshal(map[string]any{"spec": map[string]any{"paused": paused}})
}

// asksTheSame says whether two states of a pool ask for the same template, flows and change cause.
func asksTheSame(a, b *v1alpha1.WorkerPool) bool {
	return a.Annotations[v1alpha1.AnnotationChangeCause] == b.Annotations[v1alpha1.AnnotationChangeCause] &&
		equality.Semantic.DeepEqual(podbuilder.RevisionOf(a), podbuilder.RevisionOf(b))
}
