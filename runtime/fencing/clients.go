package fencing

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
)

// The rate limit of each client, in requests a second.
const (
	clientRate  = 20
	clientBurst = 50
)

// Clients are a Guard's clients of the API server. Workers and submitters have separate review
// clients, so that a flood from one kind cannot use up the other's rate limit.
type Clients struct {
	WorkerTokens, SubmitterTokens TokenReviewer
	Access                        AccessReviewer
	Metadata                      metadata.Interface
	Dynamic                       dynamic.Interface
	Keys                          KeySource
	// OwnToken returns our token for the API server. Its issuer is the one expected of other tokens.
	OwnToken func() (string, error)
}

// TokenReviewer sends a TokenReview to the API server.
type TokenReviewer interface {
	ReviewToken(context.Context, *authenticationv1.TokenReview) (*authenticationv1.TokenReview, error)
}

// AccessReviewer asks the API server whether a user may do something in its namespace.
type AccessReviewer interface {
	ReviewAccess(context.Context, *authorizationv1.LocalSubjectAccessReview) (*authorizationv1.LocalSubjectAccessReview, error)
}

// NewFromFiles returns a Guard whose clients use the token and CA in dir, such as a pod's
// ServiceAccount volume. Both files are read again when they change.
func NewFromFiles(options Options, dir string) (*Guard, error) {
	config, err := inClusterConfig(dir)
	if err != nil {
		return nil, err
	}
	clients, err := NewClients(config, options.Namespace)
	if err != nil {
		return nil, err
	}
	return New(options, clients), nil
}

func inClusterConfig(dir string) (*rest.Config, error) {
	host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return nil, errors.New("KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set: not running in a pod")
	}
	return &rest.Config{
		Host:            "https://" + net.JoinHostPort(host, port),
		BearerTokenFile: filepath.Join(dir, "token"),
		CAFile:          filepath.Join(dir, "ca.crt"),
		UserAgent:       "workpulling-sidecar",
	}, nil
}

// NewClients returns a Guard's clients. They share one connection, and each has its own rate limit.
// The typed clientset is avoided, because it would link every Kubernetes type into the producer.
func NewClients(config *rest.Config, namespace string) (Clients, error) {
	config = rest.CopyConfig(config)
	config.QPS, config.Burst = clientRate, clientBurst
	httpClient, err := rest.HTTPClientFor(config)
	if err != nil {
		return Clients{}, fmt.Errorf("preparing the connection to the API server: %w", err)
	}
	workers, err1 := newReviewRESTClient(config, httpClient, authenticationv1.SchemeGroupVersion)
	submitters, err2 := newReviewRESTClient(config, httpClient, authenticationv1.SchemeGroupVersion)
	access, err3 := newReviewRESTClient(config, httpClient, authorizationv1.SchemeGroupVersion)
	objects, err4 := metadata.NewForConfigAndClient(config, httpClient)
	resources, err5 := dynamic.NewForConfigAndClient(config, httpClient)
	keys, err6 := newKeyClient(config, httpClient)
	leases, err7 := dynamic.NewForConfigAndClient(config, httpClient)
	if err := errors.Join(err1, err2, err3, err4, err5, err6, err7); err != nil {
		return Clients{}, fmt.Errorf("preparing the clients of the API server: %w", err)
	}
	return Clients{
		WorkerTokens: reviewClient{workers, namespace}, SubmitterTokens: reviewClient{submitters, namespace}, Access: reviewClient{access, namespace},
		Metadata: objects, Dynamic: separateLeases{resources, leases}, Keys: keys, OwnToken: ownTokenOf(config),
	}, nil
}

// separateLeases gives Leases a rate limit of their own. A failed read of a Lease relaxes its check,
// so callers must not cause one by using up the limit with reads of pools or addresses.
type separateLeases struct{ others, leases dynamic.Interface }

// Resource implements dynamic.Interface.
func (s separateLeases) Resource(resource schema.GroupVersionResource) dynamic.NamespaceableResourceInterface {
	if resource == leaseResource {
		return s.leases.Resource(resource)
	}
	return s.others.Resource(resource)
}

// ownTokenOf returns a function that reads the current bearer token of config.
func ownTokenOf(config *rest.Config) func() (string, error) {
	return func() (string, error) {
		if config.BearerTokenFile == "" {
			return config.BearerToken, nil
		}
		raw, err := os.ReadFile(config.BearerTokenFile)
		return string(raw), err
	}
}

// newReviewRESTClient returns a REST client that knows only the review types.
func newReviewRESTClient(config *rest.Config, httpClient *http.Client, group schema.GroupVersion) (rest.Interface, error) {
	scheme := runtime.NewScheme()
	if err := errors.Join(authenticationv1.AddToScheme(scheme), authorizationv1.AddToScheme(scheme)); err != nil {
		return nil, err
	}
	metav1.AddToGroupVersion(scheme, schema.GroupVersion{Version: "v1"})
	config = rest.CopyConfig(config)
	config.APIPath, config.GroupVersion = "/apis", &group
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	return rest.RESTClientForConfigAndClient(config, httpClient)
}

type reviewClient struct {
	client    rest.Interface
	namespace string
}

func (r reviewClient) ReviewToken(ctx context.Context, review *authenticationv1.TokenReview) (*authenticationv1.TokenReview, error) {
	out := new(authenticationv1.TokenReview)
	return out, r.client.Post().Resource("tokenreviews").Body(review).Do(ctx).Into(out)
}

func (r reviewClient) ReviewAccess(ctx context.Context, review *authorizationv1.LocalSubjectAccessReview) (*authorizationv1.LocalSubjectAccessReview, error) {
	out := new(authorizationv1.LocalSubjectAccessReview)
	return out, r.client.Post().Namespace(r.namespace).Resource("localsubjectaccessreviews").Body(review).Do(ctx).Into(out)
}
