package pool

import (
	"slices"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// Rights returns the Role and RoleBinding that let a pool's workers maintain their Leases. RBAC cannot
// restrict a pod to its own Lease, so an admission policy does. It recognizes the accounts by the verb
// hold on workerpools/leases, which the same Role grants. The verb hold-own, on the pool's name,
// distinguishes the pool's workers from other pods of the account.
func Rights(pool *v1alpha1.WorkerPool, accounts ...string) []client.Object {
	role := &rbacv1.Role{ObjectMeta: rbacMeta(pool), Rules: []rbacv1.PolicyRule{
		{APIGroups: []string{"coordination.k8s.io"}, Resources: []string{"leases"}, Verbs: []string{"get", "create", "patch"}},
		{APIGroups: []string{v1alpha1.GroupVersion.Group}, Resources: []string{"workerpools/leases"}, Verbs: []string{"hold"}},
		{APIGroups: []string{v1alpha1.GroupVersion.Group}, Resources: []string{"workerpools/leases"}, ResourceNames: []string{pool.Name}, Verbs: []string{"hold-own"}},
	}}
	binding := &rbacv1.RoleBinding{ObjectMeta: rbacMeta(pool), RoleRef: rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "Role", Name: role.Name}}
	for _, account := range accounts {
		binding.Subjects = append(binding.Subjects, rbacv1.Subject{Kind: rbacv1.ServiceAccountKind, Namespace: pool.Namespace, Name: account})
	}
	return []client.Object{role, binding}
}

func rbacMeta(pool *v1alpha1.WorkerPool) metav1.ObjectMeta {
	return metav1.ObjectMeta{
		Namespace: pool.Namespace, Name: runtimeconfig.WorkerName(pool.Name), Labels: podbuilder.WorkerLabels(pool),
		OwnerReferences: []metav1.OwnerReference{controllerRef(pool)},
	}
}

// accounts returns the ServiceAccounts of existing and new workers.
func (o *observation) accounts() []string {
	accounts := []string{o.effectivePool().ServiceAccount()}
	for _, w := range o.snapshot.Workers {
		if w.pod != nil && w.pod.Spec.ServiceAccountName != "" {
			accounts = append(accounts, w.pod.Spec.ServiceAccountName)
		}
	}
	slices.Sort(accounts)
	return slices.Compact(accounts)
}
