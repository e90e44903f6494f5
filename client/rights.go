package client

import (
	"context"

	authorizationv1 "k8s.io/api/authorization/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/access"
)

// Rights say what the caller may do with a flow, besides looking at it.
type Rights struct {
	// Submit allows submitting jobs, and cancelling one's own.
	Submit bool
	// Manage allows reading payloads, and every operation on any job or dead letter except Erase.
	Manage bool
	// Suspend allows suspending and resuming the flow and its tasks.
	Suspend bool
}

// Rights asks the API server what the caller may do. Only a producer knows the verbs of an
// Options.ServiceAccount, so with one, Submit and Manage are true and a call can still be refused.
func (f *Flow) Rights(ctx context.Context) (Rights, error) {
	c, inCluster := f.client.backend.(*cluster)
	if !inCluster {
		return Rights{Submit: true, Manage: true, Suspend: true}, nil
	}
	err := c.logIn(ctx)
	if err != nil {
		return Rights{}, err
	}
	allowed := func(right authorizationv1.ResourceAttributes) (ok bool) {
		if err == nil {
			right.Namespace = c.namespace
			ok, err = may(ctx, c.config, right)
		}
		return ok
	}
	hasRole := func(role access.Role) bool {
		return allowed(authorizationv1.ResourceAttributes{Verb: "create", Resource: "serviceaccounts", Subresource: "token", Name: role.Name()})
	}
	var rights Rights
	rights.Manage = c.options.ServiceAccount != "" || hasRole(access.Admin)
	rights.Submit = rights.Manage || hasRole(access.Submitter)
	rights.Suspend = allowed(authorizationv1.ResourceAttributes{Verb: "patch", Group: v1alpha1.GroupVersion.Group, Resource: resourceFlows, Name: f.name})
	return rights, c.explain(ctx, err, "create selfsubjectaccessreviews", "")
}
