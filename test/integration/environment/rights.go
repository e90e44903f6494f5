package environment

import (
	"fmt"
	"path/filepath"
	"slices"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// operatorAccount is the ServiceAccount of an operator, and the name of its Role.
const operatorAccount = "workpulling-operator"

// OperatorUser is how the API server calls the operator of a namespace.
func OperatorUser(home string) string { return "system:serviceaccount:" + home + ":" + operatorAccount }

// TokenReviewer is the name of the ClusterRole among OperatorRights that lets producers have tokens reviewed.
func TokenReviewer(home string) string { return home + "-token-reviewer" }

// OperatorRights are the rights of config/rbac for the operator of a namespace, and the policy of config/admission. What has no namespace is
// named after home, so that several installations do not meet.
func OperatorRights(home string) ([]client.Object, error) {
	clusterRole, err := operatorClusterRole(home)
	if err != nil {
		return nil, err
	}
	own, err := readRole[rbacv1.Role]("namespaced_role.yaml")
	if err != nil {
		return nil, err
	}
	own.Namespace = home
	subjects := []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: home, Name: operatorAccount}}
	objects := []client.Object{
		clusterRole, own,
		&rbacv1.ClusterRole{Name: TokenReviewer(home), Rules: []rbacv1.PolicyRule{
			{APIGroups: []string{"authentication.k8s.io"}, Resources: []string{"tokenreviews"}, Verbs: []string{"create"}},
		}},
		&rbacv1.ClusterRoleBinding{
			Name: home, Subjects: subjects,
			RoleRef: rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: home},
		},
		&rbacv1.RoleBinding{
			Namespace: home, Name: operatorAccount, Subjects: subjects,
			RoleRef: rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "Role", Name: own.Name},
		},
	}
	policy, err := WorkerLeasePolicy(home + ".worker-leases")
	if err != nil {
		return nil, err
	}
	for _, object := range policy {
		objects = append(objects, object)
	}
	return objects, nil
}

func operatorClusterRole(home string) (*rbacv1.ClusterRole, error) {
	role, err := readRole[rbacv1.ClusterRole]("role.yaml")
	if err != nil {
		return nil, err
	}
	role.Name = home
	for _, rule := range role.Rules {
		if i := slices.Index(rule.ResourceNames, "workpulling-token-reviewer"); i >= 0 {
			rule.ResourceNames[i] = TokenReviewer(home)
		}
	}
	return role, nil
}

// readRole reads the first object of a file of config/rbac.
func readRole[T any](file string) (*T, error) {
	root, err := RepositoryRoot()
	if err != nil {
		return nil, err
	}
	objects, err := ReadManifest(filepath.Join(root, "config", "rbac", file))
	if err != nil {
		return nil, err
	}
	role := new(T)
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(objects[0].Object, role); err != nil {
		return nil, fmt.Errorf("reading %s: %w", file, err)
	}
	return role, nil
}
