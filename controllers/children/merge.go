package children

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/controllers/internal/usermetadata"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// Merge writes into observed what desired asks for, and says whether anything differed. Fields that the API server fills in are not
// compared. Of a ControllerRevision only the metadata
// and the number are merged, for its data never changes. Of a StatefulSet only the metadata and the fields that a person may change by hand are merged; its template has rules of
// its own.
func Merge(observed, desired client.Object) bool {
	changed := mergeMetadata(observed, desired)
	switch want := desired.(type) {
	case *corev1.ConfigMap:
		return set(&observed.(*corev1.ConfigMap).Data, want.Data) || changed
	case *corev1.Secret:
		return set(&observed.(*corev1.Secret).Data, want.Data) || changed
	case *corev1.ServiceAccount:
		return set(&observed.(*corev1.ServiceAccount).AutomountServiceAccountToken, want.AutomountServiceAccountToken) || changed
	case *rbacv1.Role:
		return set(&observed.(*rbacv1.Role).Rules, want.Rules) || changed
	case *rbacv1.RoleBinding:
		return set(&observed.(*rbacv1.RoleBinding).Subjects, want.Subjects) || changed
	case *rbacv1.ClusterRoleBinding:
		return set(&observed.(*rbacv1.ClusterRoleBinding).Subjects, want.Subjects) || changed
	case *corev1.Service:
		got := observed.(*corev1.Service)
		ports := set(&got.Spec.Ports, portsFor(got, want.Spec.Ports))
		selector := set(&got.Spec.Selector, want.Spec.Selector)
		publish := set(&got.Spec.PublishNotReadyAddresses, want.Spec.PublishNotReadyAddresses)
		return ports || selector || publish || changed
	case *networkingv1.NetworkPolicy:
		return set(&observed.(*networkingv1.NetworkPolicy).Spec, want.Spec) || changed
	case *policyv1.PodDisruptionBudget:
		return set(&observed.(*policyv1.PodDisruptionBudget).Spec, want.Spec) || changed
	case *appsv1.ControllerRevision:
		return set(&observed.(*appsv1.ControllerRevision).Revision, want.Revision) || changed
	case *appsv1.StatefulSet:
		got := observed.(*appsv1.StatefulSet)
		replicas := set(&got.Spec.Replicas, want.Spec.Replicas)
		retention := set(&got.Spec.PersistentVolumeClaimRetentionPolicy, want.Spec.PersistentVolumeClaimRetentionPolicy)
		return replicas || retention || changed
	case *appsv1.Deployment:
		got := observed.(*appsv1.Deployment)
		// The template holds its own hash, so a removed field shows as a difference too. Inherited
		// metadata is not in the hash.
		pruned := usermetadata.Prune(&got.Spec.Template, &want.Spec.Template)
		if pruned || !equality.Semantic.DeepDerivative(want.Spec.Template, got.Spec.Template) {
			got.Spec.Template, changed = want.Spec.Template, true
		}
		return set(&got.Spec.Replicas, want.Spec.Replicas) || changed
	}
	return changed
}

func set[T any](observed *T, desired T) bool {
	if equality.Semantic.DeepEqual(*observed, desired) {
		return false
	}
	*observed = desired
	return true
}

// mergeMetadata adds the labels, annotations and owners of desired. Those of others stay.
func mergeMetadata(observed, desired client.Object) bool {
	pruned := usermetadata.Prune(observed, desired)
	labels, changedLabels := overlay(observed.GetLabels(), desired.GetLabels())
	observed.SetLabels(labels)
	annotations, changedAnnotations := overlay(observed.GetAnnotations(), desired.GetAnnotations())
	observed.SetAnnotations(annotations)
	return pruned || changedLabels || changedAnnotations
}

func overlay(observed, desired map[string]string) (map[string]string, bool) {
	changed := false
	for key, value := range desired {
		if observed[key] == value {
			if _, found := observed[key]; found {
				continue
			}
		}
		if observed == nil {
			observed = map[string]string{}
		}
		observed[key] = value
		changed = true
	}
	return observed, changed
}

// annotationPortDenied records a policy's denial, so that later reconciles do not repeat the request.
const annotationPortDenied = "workpulling.dev/workers-port-denied"

// DenyWorkersPort takes the workers' port out of service until a user removes the annotation.
func DenyWorkersPort(service *corev1.Service, denial error) {
	metav1.SetMetaDataAnnotation(&service.ObjectMeta, annotationPortDenied, denial.Error())
	service.Spec.Ports = portsFor(service, service.Spec.Ports)
}

// portsFor leaves the workers' port out of a Service that is exposed outside the cluster, or was denied it.
func portsFor(service *corev1.Service, ports []corev1.ServicePort) []corev1.ServicePort {
	spec := &service.Spec
	exposed := spec.Type == corev1.ServiceTypeLoadBalancer || spec.Type == corev1.ServiceTypeNodePort || len(spec.ExternalIPs) > 0
	omit := exposed || service.Annotations[annotationPortDenied] != ""
	if !omit || spec.ClusterIP == corev1.ClusterIPNone {
		return ports
	}
	return slices.DeleteFunc(slices.Clone(ports), func(p corev1.ServicePort) bool { return p.Port == runtimeconfig.PortTransport })
}
