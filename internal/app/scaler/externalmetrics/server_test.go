package externalmetrics

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
)

// fakeAPIServer authenticates the tokens "reader" and "other", and authorizes only the first.
func fakeAPIServer(t *testing.T, clientCA string) *httptest.Server {
	t.Helper()
	bundle, err := os.ReadFile(clientCA)
	if err != nil {
		t.Fatal(err)
	}
	trust := corev1.ConfigMap{
		APIVersion: "v1", Kind: "ConfigMap", Namespace: "kube-system", Name: "extension-apiserver-authentication", ResourceVersion: "1",
		Data: map[string]string{
			"requestheader-client-ca-file": string(bundle), "requestheader-allowed-names": `["aggregator"]`,
			"requestheader-username-headers": `["X-Remote-User"]`, "requestheader-group-headers": `["X-Remote-Group"]`,
			"requestheader-extra-headers-prefix": `["X-Remote-Extra-"]`, "client-ca-file": string(bundle),
		},
	}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		var answer any
		switch path := r.URL.Path; {
		case strings.HasSuffix(path, "/tokenreviews"):
			var review authenticationv1.TokenReview
			_ = json.NewDecoder(r.Body).Decode(&review)
			token := review.Spec.Token
			review.Status = authenticationv1.TokenReviewStatus{Authenticated: token == "reader" || token == "other", User: authenticationv1.UserInfo{Username: token}}
			answer = review
		case strings.HasSuffix(path, "/subjectaccessreviews"):
			var review authorizationv1.SubjectAccessReview
			_ = json.NewDecoder(r.Body).Decode(&review)
			asked := review.Spec.ResourceAttributes
			review.Status.Allowed = review.Spec.User == "reader" && asked != nil && asked.Namespace == "shop" && asked.Group == "external.metrics.k8s.io" && asked.Verb == "list"
			answer = review
		case r.URL.Query().Get("watch") != "":
			end := corev1.ConfigMap{
				TypeMeta:        trust.TypeMeta,
				ResourceVersion: "1", Annotations: map[string]string{metav1.InitialEventsAnnotationKey: "true"},
			}
			_ = json.NewEncoder(w).Encode(map[string]any{"type": "ADDED", "object": trust})
			_ = json.NewEncoder(w).Encode(map[string]any{"type": "BOOKMARK", "object": end})
			w.(http.Flusher).Flush()
			<-r.Context().Done()
			return
		case strings.HasSuffix(path, "/extension-apiserver-authentication"):
			answer = trust
		default:
			answer = corev1.ConfigMapList{APIVersion: "v1", Kind: "ConfigMapList", ResourceVersion: "1", Items: []corev1.ConfigMap{trust}}
		}
		_ = json.NewEncoder(w).Encode(answer)
	}))
	t.Cleanup(server.Close)
	return server
}

// serve runs a server, and returns its address and a TLS configuration that trusts it.
func serve(t *testing.T, frontProxy *transporttest.Authority) (string, *tls.Config) {
	t.Helper()
	authority, dir := transporttest.NewAuthority(t), t.TempDir()
	mount(t, dir, authority)
	address, trust := serveFrom(t, dir, frontProxy), clientTLS(t, authority)
	awaitHealth(t, address, trust)
	return address, trust
}

// awaitHealth waits for the server's other start hooks, which can end after the one that reports that it serves.
func awaitHealth(t *testing.T, address string, trust *tls.Config) {
	t.Helper()
	testkit.Eventually(t, "the server is healthy", func() bool {
		code, _ := get(t, "https://"+address+"/healthz", trust, "", nil)
		return code == http.StatusOK
	})
}

// mount puts a certificate of an authority into a directory, as kubelet does.
func mount(t *testing.T, dir string, by *transporttest.Authority) {
	t.Helper()
	certFile, keyFile := by.IssueFor(t, "scaler.test", x509.ExtKeyUsageServerAuth)
	for from, to := range map[string]string{certFile: "tls.crt", keyFile: "tls.key"} {
		if err := os.Rename(from, filepath.Join(dir, to)); err != nil {
			t.Fatal(err)
		}
	}
}

func clientTLS(t *testing.T, authority *transporttest.Authority) *tls.Config {
	t.Helper()
	text, err := os.ReadFile(authority.CAFile())
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	return &tls.Config{RootCAs: roots, ServerName: "scaler.test", MinVersion: tls.VersionTLS13}
}

// serveFrom runs a server with the certificate of a directory.
func serveFrom(t *testing.T, dir string, frontProxy *transporttest.Authority) string {
	t.Helper()
	apiServer := fakeAPIServer(t, frontProxy.CAFile())
	config := clientcmdapi.NewConfig()
	config.Clusters["c"] = &clientcmdapi.Cluster{
		Server: apiServer.URL, CertificateAuthorityData: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: apiServer.Certificate().Raw}),
	}
	config.Contexts["x"], config.CurrentContext = &clientcmdapi.Context{Cluster: "c"}, "x"
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	if err := clientcmd.WriteToFile(*config, kubeconfig); err != nil {
		t.Fatal(err)
	}
	client, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	address := testkit.FreeAddress(t)
	ctx, cancel := context.WithCancel(context.Background())
	ended, serving := make(chan error, 1), make(chan struct{})
	go func() {
		ended <- Serve(ctx, Options{
			Address: address, CertFile: filepath.Join(dir, "tls.crt"), KeyFile: filepath.Join(dir, "tls.key"), Kubeconfig: kubeconfig, Client: client, Serving: func() { close(serving) },
		}, newProvider())
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	select {
	case <-serving:
	case err := <-ended:
		t.Fatal(err)
	}
	return address
}

// Only callers that the API server authorizes get counts, by token or through its front proxy.
func TestStrangersGetNoNumbers(t *testing.T) {
	frontProxy, stranger := transporttest.NewAuthority(t), transporttest.NewAuthority(t)
	address, trust := serve(t, frontProxy)
	const shop = "/apis/external.metrics.k8s.io/v1beta1/namespaces/shop/workpulling_backlog?labelSelector=flow%3Dorders"
	proxied := map[string]string{"X-Remote-User": "reader"}
	certFile, keyFile := frontProxy.IssueFor(t, "aggregator", x509.ExtKeyUsageClientAuth)
	aggregator := transporttest.WithCertificate(t, trust.Clone(), certFile, keyFile)
	testkit.Eventually(t, "whom the API server passes callers on as is learnt", func() bool {
		code, _ := get(t, "https://"+address+shop, aggregator, "", proxied)
		return code == http.StatusOK
	})
	for name, tc := range map[string]struct {
		path, token string
		by          *transporttest.Authority // of the client's certificate
		as          string                   // its name
		headers     map[string]string
		code        int
		wantText    string
	}{
		"who may":                          {path: shop, token: "reader", code: 200, wantText: `"value":"7"`},
		"nobody":                           {path: shop, code: 403},
		"an unknown token":                 {path: shop, token: "x", code: 401},
		"who may not":                      {path: shop, token: "other", code: 403},
		"of another namespace":             {path: strings.Replace(shop, "shop", "bank", 1), token: "reader", code: 403},
		"headers alone":                    {path: shop, headers: proxied, code: 403},
		"passed on by the API server":      {path: shop, by: frontProxy, as: "aggregator", headers: proxied, code: 200, wantText: `"value":"7"`},
		"passed on, and may not":           {path: shop, by: frontProxy, as: "aggregator", headers: map[string]string{"X-Remote-User": "other"}, code: 403},
		"passed on by another certificate": {path: shop, by: frontProxy, as: "someone", headers: proxied, code: 403},
		"passed on by a stranger":          {path: shop, by: stranger, as: "aggregator", headers: proxied, code: 401},
		"metrics of the server":            {path: "/metrics", code: 403},
		"profiles":                         {path: "/debug/pprof/", token: "reader", code: 403},
		"whether it is well":               {path: "/healthz", code: 200},
		"a selector of nothing":            {path: strings.Split(shop, "?")[0], token: "reader", code: 400, wantText: "does not name one flow or one pool"},
		"what is not known":                {path: strings.Replace(shop, "orders", "silent", 1), token: "reader", code: 503, wantText: "has not reported for 1m0s"},
	} {
		t.Run(name, func(t *testing.T) {
			config := trust.Clone()
			if tc.by != nil {
				certFile, keyFile := tc.by.IssueFor(t, tc.as, x509.ExtKeyUsageClientAuth)
				config = transporttest.WithCertificate(t, config, certFile, keyFile)
			}
			code, text := get(t, "https://"+address+tc.path, config, tc.token, tc.headers)
			if code != tc.code || !strings.Contains(text, tc.wantText) {
				t.Errorf("%d %s; want %d %s", code, text, tc.code, tc.wantText)
			}
			if tc.code != http.StatusOK && strings.Contains(text, `"items"`) {
				t.Errorf("numbers besides an error: %s", text)
			}
		})
	}
}

// A replaced certificate serves without a restart.
func TestItsCertificateIsReplaced(t *testing.T) {
	authority, next := transporttest.NewAuthority(t), transporttest.NewAuthority(t)
	dir := t.TempDir()
	mount(t, dir, authority)
	address := serveFrom(t, dir, transporttest.NewAuthority(t))
	awaitHealth(t, address, clientTLS(t, authority))
	mount(t, dir, next)
	testkit.Eventually(t, "the new certificate serves", func() bool {
		config := clientTLS(t, next)
		conn, err := tls.Dial("tcp", address, config)
		if err != nil {
			return false
		}
		conn.Close()
		return true
	})
}

// get returns the status and body of a GET request.
func get(t *testing.T, url string, trust *tls.Config, token string, headers map[string]string) (code int, text string) {
	t.Helper()
	transport := &http.Transport{TLSClientConfig: trust}
	defer transport.CloseIdleConnections()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	for key, value := range headers {
		request.Header.Set(key, value)
	}
	response, err := (&http.Client{Transport: transport}).Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	read, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(read)
}
