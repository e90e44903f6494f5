package accounts

import (
	"slices"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/access"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// account is the ServiceAccount of a role with its rights.
type account struct {
	serviceAccount *corev1.ServiceAccount
	role           *rbacv1.Role
	binding        *rbacv1.RoleBinding
}

// planAccount returns a role's account, which may forward ports to the named pods.
func planAccount(namespace string, role access.Role, pods []string) account {
	// The plain name is left free for the binding that grants the role to people.
	rights := metav1.ObjectMeta{Namespace: namespace, Name: role.Name() + "-account"}
	rules := []rbacv1.PolicyRule{{APIGroups: []string{v1alpha1.GroupVersion.Group}, Resources: []string{"workpullingflows/jobs"}, Verbs: role.Verbs()}}
	if len(pods) > 0 { // a rule without names would cover every pod
		rules = append(rules, rbacv1.PolicyRule{
			APIGroups: []string{""}, Resources: []string{"pods/portforward"}, ResourceNames: pods, Verbs: []string{"get", "create"},
		})
	}
	return account{
		serviceAccount: &corev1.ServiceAccount{
			Namespace: namespace, Name: role.Name(), AutomountServiceAccountToken: ptr.To(false),
		},
		role: &rbacv1.Role{ObjectMeta: rights, Rules: rules},
		binding: &rbacv1.RoleBinding{
			ObjectMeta: rights,
			RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "Role", Name: rights.Name},
			Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: namespace, Name: role.Name()}},
		},
	}
}

// planForwarding returns the pods to which each role's account may forward ports. A port-forward
// reaches every port on a pod's loopback, so the viewer's are limited to pods that hold nothing else.
// Submitters forward as the viewer. The names come from the StatefulSets, so they outlast a restart.
func planForwarding(producers []appsv1.StatefulSet, pods []corev1.Pod) map[access.Role][]string {
	shared := map[string]bool{}
	for i := range pods {
		shared[pods[i].Name] = isShared(&pods[i])
	}
	names := map[access.Role][]string{}
	for i := range producers {
		template := &corev1.Pod{Spec: producers[i].Spec.Template.Spec}
		for ordinal := range int(ptr.Deref(producers[i].Spec.Replicas, 1)) {
			name := producers[i].Name + "-" + strconv.Itoa(ordinal)
			names[access.Admin] = append(names[access.Admin], name)
			if !isShared(template) && !shared[name] {
				names[access.Viewer] = append(names[access.Viewer], name)
			}
		}
	}
	for _, list := range names {
		slices.Sort(list)
	}
	return names
}

// isShared reports whether anything but Workpulling may listen on a pod's loopback: the node, an app,
// or an injected proxy. A cached pod has the statuses of its containers, but not their specs.
func isShared(pod *corev1.Pod) bool {
	var names []string
	for _, c := range pod.Spec.Containers {
		names = append(names, c.Name)
	}
	for _, c := range pod.Spec.InitContainers {
		if c.RestartPolicy != nil {
			names = append(names, c.Name)
		}
	}
	for _, c := range pod.Status.ContainerStatuses {
		names = append(names, c.Name)
	}
	for _, c := range pod.Status.InitContainerStatuses {
		if c.State.Running != nil {
			names = append(names, c.Name)
		}
	}
	ours := []string{runtimeconfig.ContainerSidecar, runtimeconfig.ContainerGateway, runtimeconfig.ContainerInstall}
	return pod.Spec.HostNetwork || slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(ours, name) })
}
