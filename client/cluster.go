package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/base/shell"
	"github.com/workpulling/workpulling/internal/kube/access"
	"github.com/workpulling/workpulling/internal/kube/decoding"
	"github.com/workpulling/workpulling/internal/kube/restclient"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

const (
	// tokenLifetime is the shortest that Kubernetes grants. A token is used for half of it.
	tokenLifetime = 10 * time.Minute
	// apiTimeout bounds one request to the API server, unless the configuration has a timeout.
	apiTimeout = 30 * time.Second

	resourceFlows   = "workpullingflows"
	resourcePools   = "workerpools"
	resourceSources = "jobsources"
)

// ForCluster returns a Client for the flows of a namespace. It does not contact the cluster yet.
func ForCluster(config *rest.Config, namespace string, options Options) (*Client, error) {
	if namespace == "" {
		return nil, errorf(ErrInvalid, "a namespace is required")
	}
	config = rest.CopyConfig(config)
	config.Timeout = cmp.Or(config.Timeout, apiTimeout)
	if config.QPS == 0 { // the default of 5 is too low for a console
		config.QPS, config.Burst = 50, 100
	}
	c := &cluster{
		config: config, namespace: namespace, options: options, clock: clock.RealClock{},
		tokens: map[string]token{}, links: map[string]*link{},
	}
	scheme := runtime.NewScheme()
	custom := rest.CopyConfig(config)
	custom.Wrap(decoding.Transport)
	custom.APIPath, custom.GroupVersion, custom.ContentType = "/apis", &v1alpha1.GroupVersion, runtime.ContentTypeJSON
	custom.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	var coreErr, authenticationErr, customErr, loginErr error
	c.core, coreErr = restclient.For(config, corev1.SchemeGroupVersion)
	c.authentication, authenticationErr = restclient.For(config, authenticationv1.SchemeGroupVersion)
	c.custom, customErr = rest.RESTClientFor(custom)
	c.login, loginErr = newLoginTransport(config)
	if err := cmp.Or(v1alpha1.AddToScheme(scheme), coreErr, authenticationErr, customErr, loginErr); err != nil {
		return nil, errorf(ErrInvalid, "the cluster's configuration cannot be used: %v", err)
	}
	if options.FallBackToMountedToken && options.ServiceAccount == "" {
		c.mounted = findMountedToken(runtimeconfig.TokenFile, runtimeconfig.CAFile)
	}
	return &Client{backend: c, clock: clock.RealClock{}, namespace: namespace}, nil
}

// cluster reaches producers through the API server.
type cluster struct {
	config         *rest.Config
	namespace      string
	options        Options
	clock          clock.PassiveClock
	core           rest.Interface
	authentication rest.Interface
	custom         rest.Interface
	login          http.RoundTripper
	mounted        *mountedToken // nil unless the Options ask for it

	mu       sync.Mutex
	username string
	tokens   map[string]token // by account
	links    map[string]*link // by flow
}

type token struct {
	value   string
	renewAt time.Time
}

func (c *cluster) objects(ctx context.Context) (objects, error) {
	if err := c.logIn(ctx); err != nil {
		return objects{}, err
	}
	var flows v1alpha1.WorkPullingFlowList
	var pools v1alpha1.WorkerPoolList
	if err := c.list(ctx, resourceFlows, &flows); err != nil {
		return objects{}, err
	}
	if err := c.list(ctx, resourcePools, &pools); err != nil {
		return objects{}, err
	}
	// A cluster need not serve this kind, and a user's own Role need not cover it.
	var sources v1alpha1.JobSourceList
	err := c.custom.Get().Namespace(c.namespace).Resource(resourceSources).Do(ctx).Into(&sources)
	if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsForbidden(err) {
		return objects{}, c.explain(ctx, err, "list "+resourceSources, access.Viewer)
	}
	return objects{Flows: flows.Items, Pools: pools.Items, Sources: sources.Items}, nil
}

func (c *cluster) list(ctx context.Context, resource string, into runtime.Object) error {
	err := c.custom.Get().Namespace(c.namespace).Resource(resource).Do(ctx).Into(into)
	if apierrors.IsNotFound(err) {
		return errorf(ErrNotFound, "the cluster has no resource %s; install Workpulling, or check the kubeconfig's context", resource)
	}
	return c.explain(ctx, err, "list "+resource, access.Viewer)
}

func (c *cluster) flow(ctx context.Context, name string) (*v1alpha1.WorkPullingFlow, error) {
	var flow v1alpha1.WorkPullingFlow
	err := c.custom.Get().Namespace(c.namespace).Resource(resourceFlows).Name(name).Do(ctx).Into(&flow)
	return &flow, c.explainForFlow(ctx, err, "get", name, access.Viewer)
}

func (c *cluster) setSuspended(ctx context.Context, flow string, suspended bool) error {
	spec := `{"suspend":"Disabled","suspendDispatch":null}`
	if suspended {
		spec = `{"suspend":"Enabled"}`
	}
	_, err := c.patchSpec(ctx, flow, spec)
	return err
}

func (c *cluster) suspendDispatch(ctx context.Context, name string, await func(context.Context) error) error {
	flow, err := c.patchSpec(ctx, name, `{"suspendDispatch":"Enabled"}`)
	if err != nil {
		return err
	}
	if flow.Spec.SuspendDispatch != v1alpha1.SwitchEnabled {
		return errorf(ErrUnsupported, "flow %s is unchanged, because the cluster's CRD lacks spec.suspendDispatch; upgrade the CRDs", name)
	}
	if err := await(ctx); err != nil || !flow.IsSuspended() {
		return err
	}
	_, err = c.patchSpec(ctx, name, `{"suspend":"Disabled"}`)
	return err
}

func (c *cluster) patchSpec(ctx context.Context, name, spec string) (*v1alpha1.WorkPullingFlow, error) {
	if err := c.logIn(ctx); err != nil {
		return nil, err
	}
	flow, err := c.patch(ctx, name, fmt.Appendf(nil, `{"spec":%s}`, spec))
	return flow, c.explainForFlow(ctx, err, "patch", name, access.Admin)
}

// patch returns the API server's error as it is.
func (c *cluster) patch(ctx context.Context, name string, patch []byte) (*v1alpha1.WorkPullingFlow, error) {
	var flow v1alpha1.WorkPullingFlow
	err := c.custom.Patch(types.MergePatchType).Namespace(c.namespace).Resource(resourceFlows).Name(name).Body(patch).Do(ctx).Into(&flow)
	return &flow, err
}

func (c *cluster) user(ctx context.Context) (string, error) {
	c.mu.Lock()
	known := c.username
	c.mu.Unlock()
	if known != "" {
		return known, nil
	}
	if err := c.logIn(ctx); err != nil {
		return "", err
	}
	var review authenticationv1.SelfSubjectReview
	err := c.authentication.Post().Resource("selfsubjectreviews").Body(&authenticationv1.SelfSubjectReview{}).Do(ctx).Into(&review)
	if err != nil {
		return "", c.explain(ctx, err, "create selfsubjectreviews", "")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.username = review.Status.UserInfo.Username
	return c.username, nil
}

func (c *cluster) sendThroughAPIServer(flow string, role access.Role, request *http.Request) (*http.Response, error) {
	token, err := c.tokenFor(request.Context(), flow, role)
	if err != nil {
		return nil, err
	}
	request.URL.Scheme, request.URL.Host, request.Host = "https", runtimeconfig.ProducerHost(flow, c.namespace), ""
	request.Header.Set("Authorization", "Bearer "+token)
	response, err := c.transport(flow).RoundTrip(request)
	if e, ok := errors.AsType[*Error](err); ok {
		explained := *e // several requests can share a dial
		return nil, &explained
	} else if err != nil {
		return nil, connectionLost(flow, err)
	}
	return response, nil
}

// tokenFor returns a token that only producers accept.
func (c *cluster) tokenFor(ctx context.Context, flow string, role access.Role) (string, error) {
	if err := c.logIn(ctx); err != nil {
		return "", err
	}
	if role == access.Viewer && c.options.ServiceAccount == "" {
		var err error
		if role, err = c.readerRole(ctx); err != nil {
			return "", err
		}
	}
	if role == backupRole && c.options.ServiceAccount == "" {
		if token, err := c.token(ctx, role.Name()); err == nil {
			return token, nil
		}
		role = access.Admin
	}
	account := cmp.Or(c.options.ServiceAccount, role.Name())
	token, err := c.token(ctx, account)
	if apierrors.IsNotFound(err) {
		if _, err := c.flow(ctx, flow); errors.Is(err, ErrNotFound) {
			return "", err
		}
		if c.options.ServiceAccount != "" {
			return "", errorf(ErrNotFound, "namespace %s has no ServiceAccount %s; create it, or correct --service-account", c.namespace, account)
		}
		return "", errorf(ErrUnavailable, "the operator has not created the ServiceAccount %s in namespace %s; "+
			"check that it runs and is up to date, look for a refusal in `kubectl get events -n %[2]s --field-selector reason=AccountRefused`, "+
			"or use --service-account", account, c.namespace)
	}
	if c.options.ServiceAccount != "" {
		role = ""
	}
	return token, c.explain(ctx, err, "create serviceaccounts/token for "+account, role)
}

func (c *cluster) cachedToken(account string) (string, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	cached := c.tokens[account]
	return cached.value, c.clock.Now().Before(cached.renewAt)
}

func (c *cluster) token(ctx context.Context, account string) (string, error) {
	if value, ok := c.cachedToken(account); ok {
		return value, nil
	}
	now := c.clock.Now().Round(0) // wall time, which also passes while a laptop sleeps
	var issued authenticationv1.TokenRequest
	err := c.core.Post().Namespace(c.namespace).Resource("serviceaccounts").Name(account).SubResource("token").Body(&authenticationv1.TokenRequest{
		Spec: authenticationv1.TokenRequestSpec{
			Audiences: []string{runtimeconfig.TokenAudience}, ExpirationSeconds: ptr.To(int64(tokenLifetime / time.Second)),
		},
	}).Do(ctx).Into(&issued)
	if err != nil {
		return "", err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tokens[account] = token{value: issued.Status.Token, renewAt: now.Add(tokenLifetime / 2)}
	return issued.Status.Token, nil
}

func (c *cluster) explainForFlow(ctx context.Context, err error, verb, flow string, role access.Role) error {
	if apierrors.IsNotFound(err) {
		return errorf(ErrNotFound, "there is no flow %s in namespace %s", flow, c.namespace)
	}
	return c.explain(ctx, err, verb+" "+resourceFlows, role)
}

// explain translates an error of the API server. right is what the request needs, and role the least
// one that grants it, if any does.
func (c *cluster) explain(ctx context.Context, err error, right string, role access.Role) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case apierrors.IsUnauthorized(err):
		return errorf(ErrForbidden, "the API server does not accept your credentials; log in again")
	case apierrors.IsForbidden(err) && !strings.Contains(err.Error(), " cannot "): // not the authorizer's refusal
		return errorf(ErrForbidden, "the API server refuses to %s: %v", right, err)
	case apierrors.IsForbidden(err) && role == "":
		return errorf(ErrForbidden, "you lack the right to %s: %v", right, err)
	case apierrors.IsForbidden(err):
		return c.missingRole(ctx, right, role)
	case apierrors.IsInvalid(err), apierrors.IsBadRequest(err):
		return errorf(ErrInvalid, "the API server refuses to %s: %v", right, err)
	}
	return errorf(ErrUnavailable, "the API server failed to %s: %v", right, err)
}

// missingRole returns a refusal with the command that grants role, or the admin role if a later step
// can need it.
func (c *cluster) missingRole(ctx context.Context, right string, role access.Role) error {
	if c.advisesAdmin(ctx) {
		role = access.Admin
	}
	return errorf(ErrForbidden, "you lack the right to %s in namespace %s; an administrator grants it with: "+
		"kubectl create rolebinding %s -n %s --clusterrole=%s --user=%s", right, c.namespace, c.bindingName(ctx, role.Name()), c.namespace, role.Name(), c.shellUser(ctx))
}

// advisesAdmin is false with an Options.ServiceAccount, whose own verbs replace the admin role.
func (c *cluster) advisesAdmin(ctx context.Context) bool {
	return access.HasAdminAdvice(ctx) && c.options.ServiceAccount == ""
}

// shellUser returns the caller's name as one word of a shell.
func (c *cluster) shellUser(ctx context.Context) string {
	user, _ := c.user(ctx)
	if plainWord.MatchString(user) {
		return user
	}
	return shell.Quote(cmp.Or(user, "USER"))
}

// bindingName returns a name that differs from person to person.
func (c *cluster) bindingName(ctx context.Context, prefix string) string {
	user, _ := c.user(ctx)
	return strings.TrimRight(prefix+"-"+notAlphanumeric.ReplaceAllString(strings.ToLower(user), "-"), "-")
}

var (
	plainWord       = regexp.MustCompile(`^[\w@:./-]+$`)
	notAlphanumeric = regexp.MustCompile(`[^a-z0-9]+`)
)
