//go:build integration

package scale

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/workpulling/workpulling/internal/app/operator"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/test/integration/environment"
)

var prebuilt = flag.String("operator", "", "an operator to measure, instead of one built from this tree")

// stopLimit is how long an operator may take to end by itself.
const stopLimit = 30 * time.Second

// process is a running operator.
type process struct {
	*testkit.Process
	t     testing.TB
	began time.Time
}

// program builds the operator, once for all tests.
var program = sync.OnceValues(func() (string, error) {
	if *prebuilt != "" {
		return *prebuilt, nil
	}
	root, err := environment.RepositoryRoot()
	if err != nil {
		return "", err
	}
	binary := filepath.Join(root, "bin", "operator")
	build := exec.Command("go", "build", "-C", root, "-trimpath", "-o", binary, "./cmd/operator")
	if output, err := build.CombinedOutput(); err != nil {
		return "", errors.Join(err, errors.New(string(output)))
	}
	return binary, nil
})

// chartLimit is the operator's memory limit in the chart's default values, in bytes.
func chartLimit(t testing.TB) float64 {
	t.Helper()
	root, err := environment.RepositoryRoot()
	must(t, err)
	text, err := os.ReadFile(filepath.Join(root, "charts", "workpulling", "values.yaml"))
	must(t, err)
	var values struct{ Resources corev1.ResourceRequirements }
	must(t, yaml.Unmarshal(text, &values))
	return values.Resources.Limits.Memory().AsApproximateFloat64()
}

// launch starts an operator, which ends with the test at the latest.
func launch(t testing.TB, kubeconfig string, args ...string) *process {
	t.Helper()
	binary, err := program()
	must(t, err)
	cmd := exec.Command(binary, args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+kubeconfig)
	// In a pod the operator derives this from its cgroup.
	cmd.Env = append(cmd.Env, fmt.Sprintf("GOMEMLIMIT=%.0f", operator.HeapShare*chartLimit(t)))
	return &process{t: t, began: time.Now(), Process: testkit.Spawn(t, cmd)}
}

// stop has it end as a kubelet does.
func (p *process) stop() {
	p.t.Helper()
	must(p.t, p.Signal(syscall.SIGTERM))
	must(p.t, p.AwaitExit(stopLimit))
}
