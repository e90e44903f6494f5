//go:build e2e

package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// intakeTransport connects from this machine to the intake Service of a flow.
func (b *bed) intakeTransport(ctx context.Context, flow string) *http.Transport {
	GinkgoHelper()
	address, err := b.get(ctx, "get", "service", flow+"-intake", "-o", "jsonpath={.spec.clusterIP}")
	Expect(err).NotTo(HaveOccurred())
	bundle, err := b.get(ctx, "get", "configmap", "workpulling-ca", "-o", `jsonpath={.data.ca\.crt}`)
	Expect(err).NotTo(HaveOccurred())
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(bundle))
	return &http.Transport{
		MaxIdleConnsPerHost: 4, TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&net.Dialer{Timeout: 3 * time.Second}).DialContext(ctx, network, net.JoinHostPort(address, "443"))
		},
	}
}

// configure patches the flow documents, and waits until its producer has taken the change.
func (b *bed) configure(ctx context.Context, spec string) {
	GinkgoHelper()
	b.edit(ctx, "workpullingflow/documents", `{"spec":`+spec+`}`)
	// A change of the pod makes its kubelet update the configuration now instead of within a minute.
	b.change(ctx, "pod/documents-producer-0", fmt.Sprintf(`{"metadata":{"annotations":{"example.com/edited":"%d"}}}`, time.Now().UnixNano()))
	Eventually(b.condition).WithContext(ctx).WithArguments("workpullingflow/documents", "Reconciling").Should(BeEmpty())
}

// jobClient calls the intake of the flow documents as a ServiceAccount.
type jobClient struct {
	url, token string
	client     *http.Client
}

// client creates a ServiceAccount with the verbs on the jobs of all flows, and calls as it.
func (b *bed) client(ctx context.Context, account, verbs string) *jobClient {
	GinkgoHelper()
	b.near(ctx)
	Expect(kubectl.Apply(ctx, fmt.Sprintf(`
{apiVersion: v1, kind: ServiceAccount, metadata: {name: %[1]s, namespace: %[2]s}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: %[1]s, namespace: %[2]s}
rules: [{apiGroups: [workpulling.dev], resources: [workpullingflows/jobs], verbs: [%[3]s]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: %[1]s, namespace: %[2]s}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: %[1]s}
subjects: [{kind: ServiceAccount, name: %[1]s}]
`, account, b.namespace, verbs))).To(Succeed())
	token, err := b.get(ctx, "create", "token", account, "--audience=workpulling.dev")
	Expect(err).NotTo(HaveOccurred())
	return &jobClient{
		url: "https://documents-intake." + b.namespace + ".svc/v1/flows/documents/", token: strings.TrimSpace(token),
		client: &http.Client{Timeout: 3 * time.Minute, Transport: b.intakeTransport(ctx, "documents")},
	}
}

// call returns the status and the body of the answer. headers are pairs of name and value.
func (c *jobClient) call(ctx context.Context, method, path, body string, headers ...string) (int, string) {
	GinkgoHelper()
	request, err := http.NewRequestWithContext(ctx, method, c.url+path, strings.NewReader(body))
	Expect(err).NotTo(HaveOccurred())
	request.Header.Set("Authorization", "Bearer "+c.token)
	for header := range slices.Chunk(headers, 2) {
		request.Header.Set(header[0], header[1])
	}
	answer, err := c.client.Do(request)
	Expect(err).NotTo(HaveOccurred())
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	Expect(err).NotTo(HaveOccurred())
	return answer.StatusCode, string(text)
}

// expect makes a request without a body, checks its status, and returns the body of the answer.
func (c *jobClient) expect(ctx context.Context, status int, method, path string) string {
	GinkgoHelper()
	got, body := c.call(ctx, method, path, "")
	Expect(got).To(Equal(status), "%s %s: %s", method, path, body)
	return body
}

// jobPath is the path of a job that submit has submitted, or of something below it.
func jobPath(id string, below ...string) string {
	return strings.Join(append([]string{"jobs", id}, below...), "/") + "?source=e2e"
}

// submit submits one text as a CloudEvent, and checks the status of the answer.
func (c *jobClient) submit(ctx context.Context, status int, id string, headers ...string) {
	GinkgoHelper()
	got, body := c.call(ctx, http.MethodPost, "jobs", "three short words\n", append(headers,
		"Content-Type", "text/plain", "ce-specversion", "1.0", "ce-id", id, "ce-source", "e2e", "ce-type", "dev.workpulling.e2e")...)
	Expect(got).To(Equal(status), body)
}

// submitMany streams count jobs, each with the CloudEvents extension that extension returns as a JSON member.
func (c *jobClient) submitMany(ctx context.Context, count int, extension func(n int) string) {
	GinkgoHelper()
	const perRequest = 5000 // the answers are read only after the whole request is sent
	for first := 0; first < count; first += perRequest {
		var lines strings.Builder
		last := min(first+perRequest, count)
		for n := first; n < last; n++ {
			fmt.Fprintf(&lines, `{"specversion":"1.0","id":"many-%d","source":"e2e","type":"dev.workpulling.e2e",%s,"data":%[1]d}`+"\n", n, extension(n))
		}
		_, answers := c.call(ctx, http.MethodPost, "jobs", lines.String(), "Content-Type", "application/x-ndjson")
		Expect(strings.Count(answers, `"status":201`)).To(Equal(last-first), "%.1000s", answers[max(len(answers)-1000, 0):])
	}
}

// jobDetails is the part of a look-up that the specs read.
type jobDetails struct {
	State, Phase, Worker string
	Progress             struct{ Percent float64 }
	History              []struct {
		StartedAt time.Time
		Worker    string
	}
}

func (c *jobClient) lookUp(ctx context.Context, id string) (job jobDetails) {
	GinkgoHelper()
	Expect(json.Unmarshal([]byte(c.expect(ctx, http.StatusOK, http.MethodGet, jobPath(id))), &job)).To(Succeed())
	return job
}
