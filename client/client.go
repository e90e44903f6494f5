package client

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/access"
)

// Options configure a Client for a cluster.
type Options struct {
	// ServiceAccount replaces the accounts of the three roles. The caller needs the rights to request
	// its token and to forward a port to the producer.
	ServiceAccount string
	// FallBackToMountedToken is for submitting from a pod in which `workpulling connect` has mounted a
	// token. If the caller may not use the submitter role, the Client sends that token to the flow's Service.
	FallBackToMountedToken bool
}

// Client reaches the flows of one namespace or one standalone run.
type Client struct {
	backend backend
	clock   clock.WithTicker
	// namespace is empty for a standalone run.
	namespace string
	// adminDeniedAt is when the caller was last denied the admin role, or nil.
	adminDeniedAt atomic.Pointer[time.Time]
}

// backend is a cluster or a standalone run. Its errors are of the type *Error.
type backend interface {
	// logIn gets the caller's credentials, unless they are still valid. It may wait for a person, so
	// it is called before a timeout starts.
	logIn(ctx context.Context) error
	// objects returns all flows and pools.
	objects(ctx context.Context) (objects, error)
	setSuspended(ctx context.Context, flow string, suspended bool) error
	// suspendDispatch ends a full suspension only after await has seen the new one in force.
	suspendDispatch(ctx context.Context, flow string, await func(context.Context) error) error
	// setTaskSuspended adds a name to spec.suspendTasks or removes it, and returns the names from before.
	setTaskSuspended(ctx context.Context, flow, task string, suspended bool) ([]string, error)
	// user returns the name of the caller.
	user(ctx context.Context) (string, error)
	// deniesAdmin reports whether the caller lacks the right to use the admin role.
	deniesAdmin(ctx context.Context) (bool, error)
	// send sends a request to the flow's producer with the rights of a role.
	send(flow string, role access.Role, request *http.Request) (*http.Response, error)
	// reset makes the next request to a flow use a new connection and token.
	reset(flow string)
	close()
}

// objects are the flows, pools and sources of a backend.
type objects struct {
	Flows []v1alpha1.WorkPullingFlow `json:"flows"`
	Pools []v1alpha1.WorkerPool      `json:"pools"`
	// Sources is empty for a standalone run, whose producers are always asked.
	Sources []v1alpha1.JobSource `json:"-"`
}

// Close ends the Client's connections.
func (c *Client) Close() { c.backend.close() }

// User returns the caller's name as the API server knows it, or "local" for a standalone run.
func (c *Client) User(ctx context.Context) (string, error) { return c.backend.user(ctx) }

// Standalone reports whether the Client reaches a run on this machine, and not a cluster.
func (c *Client) Standalone() bool { return c.namespace == "" }

// Flow returns a handle on a flow, without checking that the flow exists.
func (c *Client) Flow(name string) *Flow { return &Flow{client: c, name: name} }

// Flow is a handle on one flow.
type Flow struct {
	client *Client
	name   string
}

// Suspend stops the flow from storing and starting jobs. Running jobs finish, and stored ones are
// kept. In a cluster it sets spec.suspend, which takes effect a moment later. In a standalone run it
// lasts until Resume or the end of the run.
func (f *Flow) Suspend(ctx context.Context) error {
	return f.setSuspended(ctx, true)
}

// Resume undoes Suspend and SuspendDispatch. Suspended tasks stay so.
func (f *Flow) Resume(ctx context.Context) error {
	return f.setSuspended(ctx, false)
}

func (f *Flow) setSuspended(ctx context.Context, suspended bool) error {
	if err := f.checkName(); err != nil {
		return err
	}
	return f.client.backend.setSuspended(ctx, f.name, suspended)
}

// checkName makes sure that the name can be part of a path.
func (f *Flow) checkName() error {
	if len(validation.IsDNS1123Subdomain(f.name)) > 0 {
		return errorf(ErrInvalid, "%q is not the name of a flow", f.name)
	}
	return nil
}
