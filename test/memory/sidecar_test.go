//go:build crash

package memory

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/go-logr/logr/funcr"

	"github.com/workpulling/workpulling/internal/process/heap"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
	"github.com/workpulling/workpulling/runtime/sharedsecret"
	"github.com/workpulling/workpulling/sidecar/producer"
	"github.com/workpulling/workpulling/sidecar/worker"
)

// podVariable holds a pod in JSON, and makes the test binary run its sidecar.
const podVariable = "WORKPULLING_TEST_POD"

// pod says where a sidecar finds its files and listens. A worker has no Transport.
type pod struct {
	Name, Dir                  string
	Identity                   sharedsecret.Dir
	Transport, Intake, Metrics string
}

func (p pod) path(name string) string { return filepath.Join(p.Dir, name) }

var brief = flag.Bool("brief", false, "print no log of the sidecars after a failure")

// interrupted ends with a signal, so that the cases still remove their cgroups.
var interrupted context.Context

func TestMain(m *testing.M) {
	if text := os.Getenv(podVariable); text != "" {
		fmt.Fprintln(os.Stderr, "the sidecar ended:", runSidecar(text))
		os.Exit(1)
	}
	interrupted, _ = signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	os.Exit(postgrestest.Main(m))
}

func runSidecar(text string) error {
	var p pod
	if err := json.Unmarshal([]byte(text), &p); err != nil {
		return err
	}
	log := funcr.New(func(prefix, args string) { fmt.Fprintln(os.Stderr, prefix, args) }, funcr.Options{})
	limit := heap.Bound(log, memlimit.FromCgroup)
	incarnation := protocol.Incarnation{PodUID: p.Name, BootNonce: "first"}
	caFile := filepath.Join(string(p.Identity), sharedsecret.CAFile)
	if p.Transport == "" {
		return worker.Run(context.Background(), worker.Options{
			MemoryLimit: limit,

			Log: log, Incarnation: incarnation, ConfigFile: p.path("config.json"), ConfigPoll: time.Minute, CAFile: caFile,
			TokenFile: p.path("token"), AppSocket: p.path("app.sock"), RunningFile: p.path("running"), MetricsAddress: p.Metrics,
		})
	}
	authenticator, err := p.Identity.Authenticator()
	if err != nil {
		return err
	}
	return producer.Run(context.Background(), producer.Options{
		MemoryLimit: limit,

		Log: log, Incarnation: incarnation, ConfigFile: p.path("config.json"), ConfigPoll: time.Minute, CAFile: caFile,
		TLSDir: string(p.Identity), Authenticator: authenticator, APIDir: p.Dir, DataDir: p.path("data"), QueueDir: p.Dir,
		HaltFile: p.path("halt"), PodName: p.Name, Host: "127.0.0.1",
		TransportAddress: p.Transport, IntakeAddress: p.Intake, MetricsAddress: p.Metrics,
	})
}

// start runs the sidecar of a pod under the limit until stop is called or the test ends, and then
// prints its peak memory.
func (r *run) start(p pod) (stop func()) {
	t := r.t
	group, err := r.cgroup.child(t)
	r.must(err)
	r.must(group.setLimit(r.limit))
	r.must(p.Identity.WriteToken(p.path("token"), p.Name))
	text, err := json.Marshal(p)
	r.must(err)
	self, err := os.Executable()
	r.must(err)

	// The shell joins the group first, so that all memory of the sidecar counts.
	cmd := exec.Command("sh", "-c", `echo $$ >"$1/cgroup.procs" && exec "$2"`, "sh", group.dir, self)
	cmd.Env = []string{podVariable + "=" + string(text)}
	process, err := testkit.StartLogged(cmd, p.path("log"))
	r.must(err)
	peak, limit := make(chan int), r.limit
	var stopped atomic.Bool
	go func() {
		if err := process.Wait(); !stopped.Load() {
			r.cancel(fmt.Errorf("%s ended: %w", p.Name, err))
		}
	}()
	go func() { peak <- peakResident(process.PID(), process.Done()) }()
	stop = sync.OnceFunc(func() {
		throttled := throttledBuffers(p.Metrics)
		stopped.Store(true)
		process.Kill()
		t.Logf("%-10s peak %3d MiB, with page cache %3d of %d MiB; throttled: %v", p.Name, <-peak>>20, group.peak()>>20, limit>>20, throttled)
		if group.oomKills() > 0 {
			t.Errorf("%s was killed for memory", p.Name)
		}
		if t.Failed() && !*brief {
			t.Logf("the log of %s ends with:\n%s", p.Name, testkit.Tail(p.path("log")))
		}
	})
	t.Cleanup(stop)
	return stop
}

// peakResident samples the memory of a process that the kernel cannot reclaim, until it has exited.
func peakResident(pid int, exited <-chan struct{}) (peak int) {
	for tick := time.Tick(50 * time.Millisecond); ; {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		peak = max(peak, field(string(status), "RssAnon:")<<10)
		select {
		case <-exited:
			return peak
		case <-tick:
		}
	}
}
