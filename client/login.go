package client

import (
	"context"
	"net/http"
	"net/url"

	"k8s.io/client-go/rest"
)

// newLoginTransport returns a transport that only runs the configuration's exec plugin. client-go
// has no call for that, but shares a plugin's credentials among all transports until they expire.
func newLoginTransport(config *rest.Config) (http.RoundTripper, error) {
	if config.ExecProvider == nil {
		return discardTransport{}, nil
	}
	config = rest.CopyConfig(config)
	config.WrapTransport = nil
	return rest.HTTPWrappersForConfig(config, discardTransport{})
}

// discardTransport answers a request without sending it.
type discardTransport struct{}

func (discardTransport) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusNoContent, Body: http.NoBody}, nil
}

func (c *cluster) logIn(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	request := &http.Request{URL: &url.URL{}, Header: http.Header{}}
	response, err := c.login.RoundTrip(request.WithContext(ctx))
	if err != nil {
		return errorf(ErrUnavailable, "the kubeconfig's login command failed (%v); check that kubectl can log in", err)
	}
	return response.Body.Close()
}
