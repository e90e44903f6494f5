package client

import (
	"context"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/workpulling/workpulling/internal/kube/access"
)

// denialLifetime spares the API server a denied token request for each call of a submitter.
const denialLifetime = time.Minute

// ownerRole returns the role whose account owns the caller's jobs. Everyone who shares that account
// can cancel them and read their results, so it is the highest role that the caller may use.
func (c *Client) ownerRole(ctx context.Context) (access.Role, error) {
	now := c.clock.Now()
	if at := c.adminDeniedAt.Load(); at != nil && now.Sub(*at) < denialLifetime {
		return access.Submitter, nil
	}
	if denied, err := c.backend.deniesAdmin(ctx); !denied {
		return access.Admin, err
	}
	c.adminDeniedAt.Store(&now)
	return access.Submitter, nil
}

// deniesAdmin takes no failure of the API server for a denial, which would give an admin's jobs to
// the submitters.
func (c *cluster) deniesAdmin(ctx context.Context) (bool, error) {
	if c.options.ServiceAccount != "" { // it replaces the account of every role
		return false, nil
	}
	if err := c.logIn(ctx); err != nil {
		return false, err
	}
	_, err := c.token(ctx, access.Admin.Name())
	if apierrors.IsForbidden(err) || apierrors.IsNotFound(err) { // send explains a missing account
		return apierrors.IsForbidden(err), nil
	}
	return false, c.explain(ctx, err, "create serviceaccounts/token for "+access.Admin.Name(), access.Admin)
}

// readerRole returns the strongest role that the caller may use, because a viewer's account does not get
// the text of errors. It asks the API server only when a token is needed anyway.
func (c *cluster) readerRole(ctx context.Context) (access.Role, error) {
	for _, role := range slices.Backward(access.Roles()) {
		if _, ok := c.cachedToken(role.Name()); ok {
			return role, nil
		}
	}
	for _, role := range []access.Role{access.Admin, access.Submitter} {
		_, err := c.token(ctx, role.Name())
		refused := apierrors.IsForbidden(err) || apierrors.IsNotFound(err) || apierrors.IsInvalid(err)
		if !refused {
			return role, c.explain(ctx, err, "create serviceaccounts/token for "+role.Name(), role)
		}
	}
	return access.Viewer, nil
}

func (*standalone) deniesAdmin(context.Context) (bool, error) { return false, nil }
