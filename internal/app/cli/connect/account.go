package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/client"
)

// Values of Request.DefaultAccount.
const (
	// Replace moves the app to an account of its own, even if it loses rights.
	Replace = "replace"
	// Share grants the right to every pod under the account "default".
	Share = "share"
)

const defaultAccount = "default"

// planAccount chooses the account that gets the right. named is the one in the pod template.
func (p *Plan) planAccount(ctx context.Context, r reader, named string) error {
	own := p.Kind.qualify(p.Name+"-workpulling", "-")
	p.account = cmp.Or(named, defaultAccount)
	switch {
	case p.account != defaultAccount && p.account != own:
		return nil
	case p.account == defaultAccount && p.DefaultAccount == Share:
		p.notef("Every pod under the ServiceAccount default in namespace %s may submit to %s.", p.AppNamespace, p.Flow)
		return nil
	case named == defaultAccount:
		return fmt.Errorf("the %s names the ServiceAccount default, so its next apply would undo a change of account; "+
			"give it an account of its own, or let every pod under default submit with --default-account share", p.Kind.Name)
	}
	p.newAccount = &corev1.ServiceAccount{}
	if err := r.get(ctx, serviceAccounts, p.AppNamespace, p.account, p.newAccount); err != nil {
		return err
	}
	if p.account == own { // from an earlier run
		if p.hasInheritedLabels(p.newAccount.Labels) {
			p.newAccount = nil
		}
		return nil
	}
	if p.DefaultAccount != Replace {
		if err := p.checkNothingIsLost(ctx, r); err != nil {
			return fmt.Errorf("the %s runs as the ServiceAccount default, and %w; move it to an account of its own anyway "+
				"with --default-account replace, or let every pod under default submit with --default-account share", p.Kind.Name, err)
		}
	}
	p.account, p.moves = own, true
	p.notef("The %s moves from the ServiceAccount default to %s, with the same pull secrets. "+
		"Anything else that names default, such as a cloud role or a mesh policy, no longer applies to it.", p.Kind.Name, own)
	return nil
}

// checkNothingIsLost fails if the default account has annotations, which is how clouds attach an
// identity, or if a binding names it.
func (p *Plan) checkNothingIsLost(ctx context.Context, r reader) error {
	var lost []string
	for _, key := range slices.Sorted(maps.Keys(p.newAccount.Annotations)) {
		if key != corev1.LastAppliedConfigAnnotation {
			lost = append(lost, "the annotation "+key)
		}
	}
	bindings, err := r.bindings(ctx, roleBindings, "")
	if errors.Is(err, client.ErrForbidden) {
		p.notef("Only the RoleBindings of namespace %s were checked for rights of the ServiceAccount default.", p.AppNamespace)
		bindings, err = r.bindings(ctx, roleBindings, p.AppNamespace)
	} else if err == nil {
		var clusterWide []rbacv1.RoleBinding
		clusterWide, err = r.bindings(ctx, clusterRoleBindings, "")
		bindings = append(bindings, clusterWide...)
	}
	if err != nil {
		return fmt.Errorf("its rights are unknown: %w", err)
	}
	for _, binding := range bindings {
		// A pool under the account default has a binding for its workers, which no other pod needs.
		if owner := metav1.GetControllerOf(&binding); owner != nil && owner.APIVersion == v1alpha1.GroupVersion.String() {
			continue
		}
		if slices.ContainsFunc(binding.Subjects, func(s rbacv1.Subject) bool {
			return s.Kind == rbacv1.ServiceAccountKind && s.Name == defaultAccount && cmp.Or(s.Namespace, binding.Namespace) == p.AppNamespace ||
				s.Kind == rbacv1.UserKind && s.Name == "system:serviceaccount:"+p.AppNamespace+":"+defaultAccount
		}) {
			lost = append(lost, "the "+binding.Kind+" "+strings.TrimPrefix(binding.Namespace+"/"+binding.Name, "/"))
		}
	}
	if len(lost) > 0 {
		return fmt.Errorf("another account would lack %s", strings.Join(lost, ", "))
	}
	return nil
}
