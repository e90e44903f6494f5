//go:build integration

package scale

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/workpulling/workpulling/internal/app/operator"
	"github.com/workpulling/workpulling/test/integration/environment"
)

var prebuilt = flag.String("operator", "", "an operator to measure, instead of one built from this tree")

// stopLimit is how long an operator may take to end by itself.
const stopLimit = 30 * time.Second

// process is a running operator.
type process struct {
	t      testing.TB
	cmd    *exec.Cmd
	log    string
	exited chan struct{}
	began  time.Time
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
	log, err := os.CreateTemp(t.TempDir(), "operator-*.log")
	must(t, err)
	p := &process{t: t, log: log.Name(), exited: make(chan struct{}), began: time.Now()}
	p.cmd = exec.Command(binary, args...)
	p.cmd.Env = append(os.Environ(), "KUBECONFIG="+kubeconfig)
	// In a pod the operator derives this from its cgroup.
	p.cmd.Env = append(p.cmd.Env, fmt.Sprintf("GOMEMLIMIT=%.0f", operator.HeapShare*chartLimit(t)))
	p.cmd.Stdout, p.cmd.Stderr = log, log
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started := make(chan error)
	go func() {
		// The kernel ends the operator with the thread that began it.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer log.Close()
		err := p.cmd.Start()
		started <- err
		if err == nil {
			_ = p.cmd.Wait()
			close(p.exited)
		}
	}()
	must(t, <-started)
	t.Cleanup(func() {
		p.kill()
		if t.Failed() {
			p.showLog()
		}
	})
	return p
}

// kill ends it at once.
func (p *process) kill() {
	_ = p.cmd.Process.Kill() // one that has ended cannot be killed
	<-p.exited
}

// ended says whether it runs no more.
func (p *process) ended() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// stop has it end as a kubelet does.
func (p *process) stop(ctx context.Context) {
	p.t.Helper()
	must(p.t, p.cmd.Process.Signal(syscall.SIGTERM))
	select {
	case <-p.exited:
	case <-ctx.Done():
		p.t.Fatal(ctx.Err())
	case <-time.After(stopLimit):
		p.t.Fatalf("the operator did not end within %s", stopLimit)
	}
}

// showLog says how it ended.
func (p *process) showLog() {
	text, err := os.ReadFile(p.log)
	if err != nil {
		p.t.Log(err)
		return
	}
	const most = 4 << 10
	p.t.Logf("the end of the operator's log:\n%s", text[max(0, len(text)-most):])
}
