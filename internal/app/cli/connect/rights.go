package connect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	authorizationv1 "k8s.io/api/authorization/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/base/shell"
	"github.com/workpulling/workpulling/runtime/transport"
)

// grantorRole is the ClusterRole with appVerbs, which Kubernetes' role admin may bind.
const grantorRole = "workpulling-connect"

// appVerbs are those that an account of the flow's app has beyond create and get.
var appVerbs = []string{transport.VerbBrowse, transport.VerbShare}

// rolePrefix starts the names of the Roles and RoleBindings that connect apps to the flow.
func (p *Plan) rolePrefix() string { return "workpulling:" + p.Flow + ":" }

// roleName is unique for each request, because no part can contain a colon.
func (p *Plan) roleName() string {
	return p.rolePrefix() + p.AppNamespace + ":" + p.Kind.qualify(p.Name, ":")
}

func (p *Plan) verbs() []string {
	verbs := []string{transport.VerbCreate, transport.VerbGet}
	if p.Separate {
		return verbs
	}
	return append(verbs, appVerbs...)
}

func (p *Plan) subject() rbacv1.Subject {
	return rbacv1.Subject{Kind: rbacv1.ServiceAccountKind, Name: p.account, Namespace: p.AppNamespace}
}

func (p *Plan) hasInheritedLabels(existing map[string]string) bool {
	return labels.SelectorFromValidatedSet(p.labels).Matches(labels.Set(existing))
}

// planRights finds out whether the Role and its binding are missing or outdated.
func (p *Plan) planRights(ctx context.Context, r reader) error {
	var role rbacv1.Role
	if err := r.getIfExists(ctx, roles, p.Namespace, p.roleName(), &role); err != nil {
		return err
	}
	var binding rbacv1.RoleBinding
	if err := r.getIfExists(ctx, roleBindings, p.Namespace, p.roleName(), &binding); err != nil {
		return err
	}
	rules := []rbacv1.PolicyRule{{
		APIGroups: []string{v1alpha1.GroupVersion.Group}, Resources: []string{"workpullingflows/jobs"}, ResourceNames: []string{p.Flow}, Verbs: p.verbs(),
	}}
	if !equality.Semantic.DeepEqual(role.Rules, rules) || !p.hasInheritedLabels(role.Labels) {
		p.roles = []string{p.roleName()}
	}
	p.bind = !slices.Equal(binding.Subjects, []rbacv1.Subject{p.subject()}) || !p.hasInheritedLabels(binding.Labels)
	switch {
	case p.Separate:
		return p.planSeparation(ctx, r)
	case len(p.roles) > 0 || p.bind:
		return p.planGrantor(ctx, r)
	}
	return nil
}

// planSeparation takes the verb share from the account. Other apps under that account have Roles
// of their own, which are replaced too.
func (p *Plan) planSeparation(ctx context.Context, r reader) error {
	bindings, err := r.bindings(ctx, roleBindings, p.Namespace)
	if err != nil {
		return err
	}
	var sharing []string
	for _, binding := range bindings {
		name := binding.RoleRef.Name
		isOurs := binding.RoleRef.Kind == "Role" && strings.HasPrefix(name, p.rolePrefix())
		if !isOurs || !slices.Equal(binding.Subjects, []rbacv1.Subject{p.subject()}) {
			continue
		}
		var role rbacv1.Role
		if err := r.getIfExists(ctx, roles, p.Namespace, name, &role); err != nil {
			return err
		}
		if slices.ContainsFunc(role.Rules, func(rule rbacv1.PolicyRule) bool { return slices.Contains(rule.Verbs, transport.VerbShare) }) {
			sharing = append(sharing, name)
		}
	}
	if len(sharing) > 0 {
		p.roles = slices.Compact(slices.Sorted(slices.Values(append(p.roles, sharing...))))
		p.notef("The ServiceAccount %s leaves the flow's app, with all its pods, and no longer reaches the app's jobs. "+
			"Repeat this command afterwards: it fails if another role still gives the account the verb share.", p.account)
		return nil
	}
	status, err := r.accountMay(ctx, p.AppNamespace, p.account, p.onJobs(transport.VerbShare))
	if err == nil && status.Allowed {
		return fmt.Errorf("the ServiceAccount %s would stay part of the flow's app, because it has the verb share from a role that connect did not make (%s); "+
			"remove the verb there, or give the %s another account", p.account, status.Reason, p.Kind.Name)
	}
	return err
}

// planGrantor lends the caller appVerbs if it lacks them. Kubernetes lets only the holders of verbs
// create or bind a Role with them, and those who may escalate.
func (p *Plan) planGrantor(ctx context.Context, r reader) error {
	onRBAC := func(verb, resource, name string) authorizationv1.ResourceAttributes {
		return authorizationv1.ResourceAttributes{Namespace: p.Namespace, Verb: verb, Group: rbacv1.GroupName, Resource: resource, Name: name}
	}
	if may, err := r.callerMay(ctx, p.onJobs(transport.VerbShare), p.onJobs(transport.VerbBrowse)); may || err != nil {
		return err
	}
	if may, err := r.callerMay(ctx, onRBAC("escalate", "roles", ""), onRBAC("bind", "roles", p.roleName())); may || err != nil {
		return err
	}
	mayBind, err := r.callerMay(ctx, onRBAC("bind", "clusterroles", grantorRole))
	if err != nil {
		return err
	}
	if p.grantor, err = r.caller(ctx); err != nil {
		return err
	}
	if !mayBind {
		return classified{errors.New("you cannot grant the verbs browse and share, because you neither have them nor may bind the ClusterRole " + grantorRole +
			"; pass --separate, or have a cluster administrator run: kubectl create rolebinding NAME -n " + p.Namespace +
			" --clusterrole=" + grantorRole + " --user=" + shell.Quote(p.grantor)), client.ErrForbidden}
	}
	return nil
}

func (p *Plan) onJobs(verb string) authorizationv1.ResourceAttributes {
	return authorizationv1.ResourceAttributes{
		Namespace: p.Namespace, Verb: verb, Group: v1alpha1.GroupVersion.Group, Resource: "workpullingflows", Subresource: "jobs", Name: p.Flow,
	}
}
