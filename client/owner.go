package client

import (
	"context"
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

func (*standalone) deniesAdmin(context.Context) (bool, error) { return false, nil }
