package callback

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/transport"
)

// flowURL matches the URL that names a flow of the sender's namespace, if both groups are equal.
var flowURL = regexp.MustCompile(`^https://([a-z0-9-]+)-intake/v1/flows/([a-z0-9-]+)/jobs$`)

// Intakes says how a Sender reaches the flows of its namespace.
type Intakes struct {
	// CAFile verifies them, and TokenFile identifies the producer. Both may change at any time.
	CAFile, TokenFile string
	// Socket, if set, is the Unix socket of a run. It serves all flows, and needs neither file.
	Socket string
}

// target is the connection to a Receiver's URL.
type target struct {
	url    string
	client *http.Client
	// flow is empty unless the URL names one. Only then is tokenFile used.
	flow, tokenFile string
	token           string
}

// newTarget never gives the pod's token to a host outside the namespace, or to one without the cluster's CA.
func newTarget(url string, o Options) *target {
	t := &target{url: url, client: &http.Client{
		Timeout: requestTimeout,
		// A redirect would turn the POST into a GET, whose 200 would count as a delivery.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	names := flowURL.FindStringSubmatch(url)
	if len(names) != 3 || names[1] != names[2] {
		t.client.Transport, t.token = o.Transport, o.Token
		return t
	}
	t.flow = names[1]
	direct := &http.Transport{MaxIdleConnsPerHost: 2 * maxRequests, IdleConnTimeout: idleTimeout, TLSHandshakeTimeout: requestTimeout}
	t.client.Transport = direct
	path := "/v1/flows/" + t.flow + "/jobs"
	if o.Intakes.Socket != "" {
		t.url = "http://localhost" + path
		direct.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", o.Intakes.Socket)
		}
		return t
	}
	host := runtimeconfig.IntakeName(t.flow) + "." + o.Namespace + ".svc"
	t.url, t.tokenFile, direct.TLSClientConfig = "https://"+host+path, o.Intakes.TokenFile, transport.ClientTLS(o.Intakes.CAFile, host)
	return t
}

// authorize sets the target's bearer token, if it has one.
func (t *target) authorize(header http.Header) error {
	token := t.token
	if t.tokenFile != "" {
		raw, err := os.ReadFile(t.tokenFile)
		if err != nil {
			return fmt.Errorf("reading the producer's token: %w", err)
		}
		token = strings.TrimSpace(string(raw))
	}
	if token != "" {
		header.Set("Authorization", "Bearer "+token)
	}
	return nil
}

// remedy says what to do about a flow's refusal of the outcomes of the flow from, or is empty.
func (t *target) remedy(status int, from string) string {
	switch {
	case t.flow == "" || status/100 == 2:
		return ""
	case status == http.StatusForbidden:
		return fmt.Sprintf("bind a Role with the verb create on workpullingflows/jobs of flow %s to the producer's ServiceAccount, by default %s",
			t.flow, runtimeconfig.ProducerName(from))
	case status == http.StatusRequestEntityTooLarge:
		return "raise spec.payload.maxBytes of flow " + t.flow
	}
	return "check the status of flow " + t.flow + ", or correct spec.callback.url"
}
