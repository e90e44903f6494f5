package children

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
)

// Get returns nil for an object that does not exist.
func Get[T client.Object](ctx context.Context, from client.Reader, key client.ObjectKey, into T) (T, error) {
	var none T
	err := from.Get(ctx, key, into)
	if apierrors.IsNotFound(err) {
		return none, nil
	}
	if err != nil {
		return none, fmt.Errorf("reading %T %s: %w", into, key.Name, err)
	}
	return into, nil
}

// Obstacle describes the failed write of a child. reason applies unless the name is taken, a quota is
// exceeded or the cause ends by itself.
func Obstacle(reason string, err error) flowstate.Problem {
	if taken := (*NameConflictError)(nil); errors.As(err, &taken) {
		reason = v1alpha1.ReasonNameConflict
	}
	problem := podhealth.WriteRefusal(err, reason)
	if problem.Reason == v1alpha1.ReasonQuotaExceeded || problem.Severity == v1alpha1.SeverityTransient {
		return problem
	}
	return flowstate.Problem{Reason: reason, Cause: err.Error()}
}

// RefreshConfiguration makes the kubelet update the pods' ConfigMap volumes now. By itself it does
// so about once a minute, which is long for a suspension or a deletion. A failure costs only that
// minute.
func RefreshConfiguration(ctx context.Context, c client.Client, pods []corev1.Pod, configHash string) {
	for i := range pods {
		pod := &pods[i]
		if pod.DeletionTimestamp != nil {
			continue
		}
		after := pod.DeepCopy()
		metav1.SetMetaDataAnnotation(&after.ObjectMeta, v1alpha1.AnnotationConfiguration, configHash)
		if err := client.IgnoreNotFound(c.Patch(ctx, after, client.MergeFrom(pod))); err != nil {
			log.FromContext(ctx).Info("Cannot refresh the pod's configuration", "pod", pod.Name, "error", err.Error())
		}
	}
}
