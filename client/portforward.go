package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/client-go/transport/spdy"
	"k8s.io/streaming/pkg/httpstream"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/access"
	"github.com/workpulling/workpulling/internal/kube/restclient"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// link is the way to the producers of one flow.
type link struct {
	// transport is nil until the next request.
	transport *http.Transport
	// resets selects the pod, so that a failure leads to another one.
	resets int
}

func (c *cluster) transport(flow string) *http.Transport {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := cmp.Or(c.links[flow], &link{})
	if c.links[flow] = l; l.transport == nil {
		turn := l.resets
		l.transport = producerTransport()
		l.transport.DialTLSContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return c.dial(ctx, flow, turn) }
	}
	return l.transport
}

// producerTransport keeps one connection, and notices when its peer is gone.
func producerTransport() *http.Transport {
	return &http.Transport{
		ForceAttemptHTTP2: true, MaxConnsPerHost: 1, IdleConnTimeout: time.Minute,
		HTTP2: &http.HTTP2Config{SendPingTimeout: 10 * time.Second, PingTimeout: 10 * time.Second},
	}
}

func (c *cluster) reset(flow string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.tokens)
	if c.mounted != nil {
		go c.mounted.service.CloseIdleConnections()
	}
	if l := c.links[flow]; l != nil && l.transport != nil {
		go l.transport.CloseIdleConnections() // closing writes to a peer that may be gone
		l.transport = nil
		l.resets++
	}
}

func (c *cluster) close() {
	if c.mounted != nil {
		c.mounted.service.CloseIdleConnections()
	}
	c.mu.Lock()
	flows := slices.Collect(maps.Keys(c.links))
	c.mu.Unlock()
	for _, flow := range flows {
		c.reset(flow)
	}
}

// dial connects to a producer of the flow, and verifies its certificate. A standby relays to the
// active producer, and that of a halted flow answers without being ready.
func (c *cluster) dial(ctx context.Context, flow string, turn int) (net.Conn, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, apiTimeout, noAnswer(flow, apiTimeout))
	defer cancel()
	pods, err := c.producerPods(ctx, flow)
	if err != nil {
		return nil, err
	}
	pod := pods[turn%len(pods)]
	var bundle corev1.ConfigMap
	err = c.core.Get().Namespace(c.namespace).Resource("configmaps").Name(runtimeconfig.CAConfigMapName).Do(ctx).Into(&bundle)
	if err != nil {
		return nil, c.explain(ctx, err, "get the ConfigMap "+runtimeconfig.CAConfigMapName, access.Viewer)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(bundle.Data["ca.crt"])) // without a certificate, the handshake fails
	config, err := c.forwardingConfig(ctx, pod)
	if err != nil {
		return nil, err
	}
	conn, err := forward(config, c.core.Post().Namespace(c.namespace).Resource("pods").Name(pod).SubResource("portforward").URL())
	if err == nil {
		secure := tls.Client(conn, &tls.Config{
			RootCAs: roots, ServerName: runtimeconfig.ProducerHost(flow, c.namespace), MinVersion: tls.VersionTLS13, NextProtos: []string{"h2"},
		})
		if err = secure.HandshakeContext(ctx); err == nil {
			return secure, nil
		}
		conn.Close()
	}
	e := errorf(ErrUnavailable, "the producer pod %s cannot be reached (%v)", pod, err).advising("see workpulling status %s -n %s", flow, c.namespace)
	e.reconnect = true
	return nil, e
}

// producerPods returns at least one name, that of the active producer first. It lists pods only for
// a caller who may not read the flow.
func (c *cluster) producerPods(ctx context.Context, name string) ([]string, error) {
	var pods []string
	flow, err := c.flow(ctx, name)
	if err == nil {
		for ordinal := range int(flow.ProducerReplicas()) {
			pods = append(pods, runtimeconfig.ProducerName(name)+"-"+strconv.Itoa(ordinal))
		}
		if p := flow.Status.Producer; p != nil {
			i := max(0, slices.Index(pods, p.ActivePod))
			pods[0], pods[i] = pods[i], pods[0]
		}
		return pods, nil
	}
	if !errors.Is(err, ErrForbidden) {
		return nil, err
	}
	list, listErr := restclient.Pods{Core: c.core, Namespace: c.namespace}.List(ctx, metav1.ListOptions{
		LabelSelector: labels.Set{v1alpha1.LabelFlow: name, v1alpha1.LabelRole: v1alpha1.RoleProducer}.String(),
		FieldSelector: "status.phase=" + string(corev1.PodRunning),
	})
	if listErr != nil {
		return nil, err
	}
	for i := range list.Items {
		pods = append(pods, list.Items[i].Name)
	}
	if len(pods) == 0 {
		return nil, errorf(ErrUnavailable, "no producer of flow %s runs in namespace %s", name, c.namespace).advising("check the name and the flow's conditions")
	}
	return pods, nil
}

// forwardingConfig returns who forwards a port to the pod: the caller if it may, and otherwise a
// role's account, whose rights the operator limits to the names of producer pods.
func (c *cluster) forwardingConfig(ctx context.Context, pod string) (*rest.Config, error) {
	forwarding := authorizationv1.ResourceAttributes{Namespace: c.namespace, Verb: "create", Resource: "pods", Subresource: "portforward", Name: pod}
	allowed, err := may(ctx, c.config, forwarding)
	if allowed {
		return c.config, nil
	}
	var highestRole access.Role
	for _, role := range []access.Role{access.Viewer, access.Admin} {
		if err != nil {
			break
		}
		allowed, err = may(ctx, c.config, authorizationv1.ResourceAttributes{Namespace: c.namespace, Verb: "impersonate", Resource: "serviceaccounts", Name: role.Name()})
		if !allowed {
			continue
		}
		config := rest.CopyConfig(c.config)
		config.Impersonate, highestRole = rest.ImpersonationConfig{UserName: "system:serviceaccount:" + c.namespace + ":" + role.Name()}, role
		if allowed, err = may(ctx, config, forwarding); allowed {
			return config, nil
		}
	}
	if err != nil {
		return nil, c.explain(ctx, err, "create selfsubjectaccessreviews", "")
	}
	if c.advisesAdmin(ctx) && highestRole != access.Admin {
		return nil, c.missingRole(ctx, "create pods/portforward for "+pod, access.Admin)
	}
	why := ""
	if highestRole != "" {
		why = ", and only the admin role covers a pod that has other containers or is not running"
	}
	return nil, errorf(ErrForbidden, "you lack the right to create pods/portforward for %[1]s%[2]s; an administrator grants it with: "+
		"kubectl create role forward-%[1]s -n %[3]s --verb=get,create --resource=pods/portforward --resource-name=%[1]s && "+
		"kubectl create rolebinding %[4]s -n %[3]s --role=forward-%[1]s --user=%[5]s", pod, why, c.namespace, c.bindingName(ctx, "forward-"+pod), c.shellUser(ctx))
}

// may asks the API server whether the user of config has a right.
func may(ctx context.Context, config *rest.Config, right authorizationv1.ResourceAttributes) (bool, error) {
	authorization, err := restclient.For(config, authorizationv1.SchemeGroupVersion)
	if err != nil {
		return false, err
	}
	var review authorizationv1.SelfSubjectAccessReview
	err = authorization.Post().Resource("selfsubjectaccessreviews").Body(&authorizationv1.SelfSubjectAccessReview{
		Spec: authorizationv1.SelfSubjectAccessReviewSpec{ResourceAttributes: &right},
	}).Do(ctx).Into(&review)
	return err == nil && review.Status.Allowed, err
}

// forward connects to the intake's port of a pod, without a local listener that other users of this
// machine could reach. It tries WebSockets first and then SPDY, as kubectl does.
func forward(config *rest.Config, target *url.URL) (net.Conn, error) {
	target.RawQuery = "" // the timeout of a request must not end the tunnel
	transport, upgrader, err := spdy.RoundTripperFor(config)
	if err != nil {
		return nil, err
	}
	websocket, err := portforward.NewSPDYOverWebsocketDialerForStreaming(target, config)
	if err != nil {
		return nil, err
	}
	tunnel, _, err := portforward.NewFallbackDialerForStreaming(websocket,
		spdy.NewDialerForStreaming(upgrader, &http.Client{Transport: transport}, http.MethodPost, target),
		func(err error) bool { return httpstream.IsUpgradeFailure(err) || httpstream.IsHTTPSProxyError(err) },
	).Dial(portforward.PortForwardProtocolV1Name)
	if err != nil {
		return nil, err
	}
	open := func(kind string) (httpstream.Stream, error) {
		header := http.Header{}
		header.Set(corev1.StreamType, kind)
		header.Set(corev1.PortHeader, strconv.Itoa(runtimeconfig.PortIntake))
		header.Set(corev1.PortForwardRequestIDHeader, "0")
		return tunnel.CreateStream(header)
	}
	failures, failuresErr := open(corev1.StreamTypeError)
	data, dataErr := open(corev1.StreamTypeData)
	if err := cmp.Or(failuresErr, dataErr); err != nil {
		tunnel.Close()
		return nil, err
	}
	// The pipe adds the deadlines that a stream lacks. The end of any part ends all.
	near, far := net.Pipe()
	end := sync.OnceFunc(func() {
		far.Close()
		_ = data.Reset()
		tunnel.Close()
	})
	go func() { _, _ = io.Copy(data, far); end() }()
	go func() { _, _ = io.Copy(far, data); end() }()
	go func() {
		if n, _ := failures.Read(make([]byte, 1)); n > 0 { // the kubelet could not connect
			_ = failures.Reset()
			end()
		}
	}()
	return near, nil
}
