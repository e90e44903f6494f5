//go:build e2e

package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	certutil "k8s.io/client-go/util/cert"

	"github.com/workpulling/workpulling/internal/testkit"
)

// nginx runs the sample server block on this machine. It needs Debian's package nginx.
type nginx struct {
	client *http.Client
	// ownCertificate is what nginx presents. It does not verify the intake.
	ownCertificate string
}

// startNginx proxies to the flow orders of a bed, and verifies it with ca.
func startNginx(ctx context.Context, flow *bed, ca string) *nginx {
	GinkgoHelper()
	server, err := os.ReadFile(filepath.Join(root, "config", "samples", "tools", "nginx.conf"))
	Expect(err).NotTo(HaveOccurred())
	address, err := flow.get(ctx, "get", "service", "orders-intake", "-o", "jsonpath={.spec.clusterIP}")
	Expect(err).NotTo(HaveOccurred())
	cert, key, err := certutil.GenerateSelfSignedCertKey("jobs.example", nil, nil)
	Expect(err).NotTo(HaveOccurred())

	dir := GinkgoT().TempDir()
	socket := filepath.Join(dir, "socket")
	config := "daemon off; master_process off; pid pid; events {} http { access_log off;\n"
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		config += kind + "_temp_path tmp;\n"
	}
	config += strings.NewReplacer("8443", "unix:"+socket, "/etc/nginx/tls", dir, "/etc/workpulling/ca", dir,
		"https://orders-intake.shop.svc", "https://"+address, ".shop.", "."+flow.namespace+".").Replace(string(server)) + "}"
	for name, content := range map[string]string{"nginx.conf": config, "tls.crt": string(cert), "tls.key": string(key), "ca.crt": ca} {
		Expect(os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600)).To(Succeed())
	}
	testkit.Spawn(GinkgoTB(), exec.CommandContext(ctx, "nginx", "-p", dir, "-c", "nginx.conf", "-e", "stderr"))
	Eventually(socket).Should(BeAnExistingFile())

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(cert)
	return &nginx{ownCertificate: string(cert), client: &http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", socket)
		},
	}}}
}

// call returns "<status> <content type>". A request without a body is a GET. A path that does not
// start with a slash is below the flow's.
func (n *nginx) call(ctx context.Context, path, body string, headers ...string) (string, error) {
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	if !strings.HasPrefix(path, "/") {
		path = "/v1/flows/orders/" + path
	}
	request, err := http.NewRequestWithContext(ctx, method, "https://jobs.example"+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		request.Header.Set(name, value)
	}
	response, err := n.client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	_, err = io.Copy(GinkgoWriter, response.Body)
	return fmt.Sprint(response.StatusCode, " ", response.Header.Get("Content-Type")), err
}

var _ = Describe("A submitter outside the cluster", Label("proxy"), func() {
	It("reaches a flow through the documented nginx", func(ctx context.Context) {
		shop, front := newBed(ctx), newBed(ctx)
		Expect(kubectl.Apply(ctx, fmt.Sprintf(`{apiVersion: workpulling.dev/v1alpha1, kind: WorkPullingFlow,
  metadata: {name: orders, namespace: %s}, spec: {results: {}, payload: {maxBytes: 4194304}}}`, shop.namespace))).To(Succeed())
		Expect(kubectl.Get(ctx, "label", "namespace", front.namespace, "workpulling.dev/ca-from="+shop.namespace)).Error().NotTo(HaveOccurred())
		Expect(front.get(ctx, "create", "serviceaccount", "web")).Error().NotTo(HaveOccurred())
		Expect(kubectl.Apply(ctx, fmt.Sprintf(`{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: submit-orders, namespace: %s},
  rules: [{apiGroups: [workpulling.dev], resources: [workpullingflows/jobs], verbs: [create, get]}]}`, shop.namespace))).To(Succeed())
		Expect(shop.get(ctx, "create", "rolebinding", "web", "--role=submit-orders", "--serviceaccount="+front.namespace+":web")).Error().NotTo(HaveOccurred())
		shop.wait(ctx, "workpullingflow/orders", "Ready")
		token, err := front.get(ctx, "create", "token", "web", "--audience=workpulling.dev")
		Expect(err).NotTo(HaveOccurred())
		bearer := "Authorization: Bearer " + strings.TrimSpace(token)
		ca, err := front.get(ctx, "get", "configmap", "workpulling-ca", "-o", `jsonpath={.data.ca\.crt}`)
		Expect(err).NotTo(HaveOccurred())
		proxy := startNginx(ctx, shop, ca)

		By("passing the token and encoded ids through")
		Eventually(proxy.call).WithContext(ctx).WithArguments("jobs", "job", bearer, "Idempotency-Key: a//b").Should(HavePrefix("201"))
		Expect(proxy.call(ctx, "jobs/a%2F%2Fb", "", bearer)).To(HavePrefix("200"))
		Expect(proxy.call(ctx, "jobs", "job", "Idempotency-Key: anonymous")).To(Equal("401 application/problem+json"))

		By("passing the routes of batches, and no others")
		Expect(proxy.call(ctx, "capabilities", "", bearer)).To(HavePrefix("200"))
		Expect(proxy.call(ctx, "jobs", "job", bearer, "Idempotency-Key: row", "Workpulling-Batch: may%2F1")).To(HavePrefix("201"))
		for _, step := range [][2]string{{"", ""}, {"/close", "{}"}, {"/results", ""}, {"/cancel", "{}"}} {
			path, body := "batches/may%2F1"+step[0], step[1]
			Expect(proxy.call(ctx, path, body, bearer, "Content-Type: application/json")).To(HavePrefix("200"), path)
			Expect(proxy.call(ctx, path, body)).To(Equal("401 application/problem+json"), path)
		}
		for _, path := range []string{"export", "dead-letters", "/v1/flows/other/jobs", "/"} {
			Expect(proxy.call(ctx, path, "", bearer)).To(Equal("404 text/html"), path)
		}

		By("accepting more than nginx's default of 1 MiB, and refusing a stream")
		Expect(proxy.call(ctx, "jobs", strings.Repeat("x", 3<<20), bearer, "Idempotency-Key: large")).To(HavePrefix("201"))
		Expect(proxy.call(ctx, "jobs", "{}\n", bearer, "Content-Type: application/x-ndjson")).To(Equal("415 text/html"))

		By("waiting longer than nginx's default of 60 s, for a flow without workers")
		Expect(proxy.call(ctx, "jobs?wait=confirmed&timeout=65s", "job", bearer, "Idempotency-Key: slow")).To(Equal("504 application/problem+json"))

		By("refusing an intake that the CA does not verify")
		distrusting := startNginx(ctx, shop, proxy.ownCertificate)
		Expect(distrusting.call(ctx, "jobs", "job", bearer, "Idempotency-Key: unverified")).To(HavePrefix("502"))

		By("answering a health check without a token or an intake")
		Expect(distrusting.call(ctx, "/healthz", "")).To(Equal("200 text/plain"))
	}, SpecTimeout(8*time.Minute))
})
