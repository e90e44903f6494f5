// Package registry runs Debian's docker-registry with TLS and a password inside the network of a
// local cluster.
package registry

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/onsi/gomega"
	"k8s.io/client-go/util/cert"

	"github.com/workpulling/workpulling/test/harness"
)

const (
	login    = "tester:test-password"
	htpasswd = "tester:$2b$04$Af/H7Cwxbt1D65TVi/igdO4iiIvJAYKeuMArRxqlKpSVe5W.MiObW"
)

// Registry is a private image registry.
type Registry struct {
	// Address is set by Start.
	Address string
	// DockerConfig is the file to which LogIn writes.
	DockerConfig string
	dir, trusted string
}

// New points the environment at the registry's certificate and Docker config. Call it before the
// cluster starts, whose containerd inherits the environment.
func New(t testing.TB) *Registry {
	r := &Registry{dir: t.TempDir(), trusted: t.TempDir()}
	t.Setenv("SSL_CERT_DIR", r.trusted)
	t.Setenv("DOCKER_CONFIG", r.dir)
	r.DockerConfig = write(t, r.dir, "config.json", "{}")
	return r
}

// Start serves the registry until the cluster is taken down.
func (r *Registry) Start(t testing.TB, cluster *harness.Cluster) {
	g := gomega.NewWithT(t)
	text, err := exec.Command(cluster.Program, "status", "--name", cluster.Name, "--output=json").Output()
	g.Expect(err).NotTo(gomega.HaveOccurred())
	var status struct {
		Members []struct{ Name, Address string }
	}
	g.Expect(json.Unmarshal(text, &status)).To(gomega.Succeed())
	host := status.Members[0]
	r.Address = net.JoinHostPort(host.Address, "5000")
	certificates, key, err := cert.GenerateSelfSignedCertKey(host.Address, nil, nil)
	g.Expect(err).NotTo(gomega.HaveOccurred())
	config := write(t, r.dir, "registry.yaml", fmt.Sprintf(`version: 0.1
storage: {filesystem: {rootdirectory: %q}}
auth: {htpasswd: {realm: test, path: %q}}
http: {addr: %q, tls: {certificate: %q, key: %q}}
`, filepath.Join(r.dir, "storage"), write(t, r.dir, "htpasswd", htpasswd), r.Address,
		write(t, r.trusted, "registry.crt", string(certificates)), write(t, r.dir, "registry.key", string(key))))
	program, err := exec.LookPath("docker-registry")
	g.Expect(err).NotTo(gomega.HaveOccurred())
	server := exec.Command(cluster.Program, "nsenter", "--name", cluster.Name, host.Name, "--", program, "serve", config)
	g.Expect(server.Start()).To(gomega.Succeed())
	go server.Wait() //nolint:errcheck // it is killed with the cluster
	g.Eventually(func() error {
		conn, err := net.Dial("tcp", r.Address)
		if err != nil {
			return err
		}
		return conn.Close()
	}, time.Minute, 200*time.Millisecond).Should(gomega.Succeed())
}

// LogIn does what `docker login` does.
func (r *Registry) LogIn(t testing.TB) {
	write(t, r.dir, "config.json", fmt.Sprintf(`{"auths": {%q: {"auth": %q}}}`, r.Address, base64.StdEncoding.EncodeToString([]byte(login))))
}

// Digest returns the digest that was last pushed under a tag.
func (r *Registry) Digest(name, tag string) (string, error) {
	link, err := os.ReadFile(filepath.Join(r.dir, "storage", "docker", "registry", "v2", "repositories", name, "_manifests", "tags", tag, "current", "link"))
	return string(link), err
}

func write(t testing.TB, dir, name, content string) (path string) {
	path = filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
