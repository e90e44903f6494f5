package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/onsi/gomega"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/standalone"
	"github.com/workpulling/workpulling/internal/kube/restclient"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/jobjson"
)

func TestFollowingSurvivesRotation(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	first, err := os.Create(path)
	must(err)
	defer first.Close()
	log := &rotatingLog{path: path}
	defer func() { _ = log.file.Close() }()
	write := func(text string) { _, err := first.WriteString(text); must(err) }
	for i, step := range []struct {
		do   func()
		want string
	}{
		{func() { write("one\ntw") }, "one\n"},
		{func() { write("o\n"); must(os.Rename(path, path+".1")) }, "two\n"},
		{func() { write("three\n"); must(os.WriteFile(path, []byte("four\n"), 0o600)) }, "three\n"},
		{func() {}, "four\n"},
		{func() {}, ""},
	} {
		step.do()
		if got, err := log.read(); got != step.want || err != nil {
			t.Errorf("read %d: %q, %v, want %q", i, got, err, step.want)
		}
	}
}

func TestLogsShowInitContainersUntilTheAppStarts(t *testing.T) {
	for _, c := range []struct {
		phase corev1.PodPhase
		flags logsFlags
		want  []corev1.ContainerStatus
	}{
		{corev1.PodPending, logsFlags{}, []corev1.ContainerStatus{{Name: "app"}, {Name: "download"}}},
		{corev1.PodRunning, logsFlags{}, []corev1.ContainerStatus{{Name: "app"}}},
		{corev1.PodPending, logsFlags{sidecar: true}, []corev1.ContainerStatus{{Name: runtimeconfig.ContainerSidecar}}},
	} {
		got := (&podLogs{logsFlags: &c.flags}).containers(&corev1.Pod{Status: corev1.PodStatus{
			Phase:                 c.phase,
			ContainerStatuses:     []corev1.ContainerStatus{{Name: "app"}},
			InitContainerStatuses: []corev1.ContainerStatus{{Name: "download"}, {Name: runtimeconfig.ContainerSidecar}},
		}})
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.phase, diff)
		}
	}
}

func TestLogsOfOneJobInARun(t *testing.T) {
	t.Parallel()
	began := time.Now()
	s := startSteered(t)
	shows, stop := s.background("logs jobs --job order-17 --follow")
	shows(`does not know the job`)
	s.add(client.Submission{ID: "order-1", Payload: []byte("bad pear\n  second line\n")},
		client.Submission{ID: "order-17", Payload: []byte("bad plum\n" + strings.Repeat("noise\n", 200))},
		client.Submission{ID: hostileName, Payload: []byte("bad name\n")}, client.Submission{ID: "quiet", Payload: []byte("good")})
	shows(`bad plum`)
	s.Expect(stop()).To(gomega.BeZero())

	s.until("logs jobs --job order-17", `(?s)bad plum.*launcher`)
	s.until("logs jobs --job "+hostileName, `bad name`)
	s.until("logs jobs --job order-1", `^(\[echoes-0\] \[local\|order-1\] (bad pear|  second line|launcher.*)\n){3}$`)
	s.prints("jobs get jobs order-1 --wait", 0, `bytes\):\n  bad pear\n    second line\n`)
	s.prints("logs jobs --job quiet", 0, `No line carries the id local\|quiet`, `jobs get jobs 'local\|quiet' --data`)
	s.prints("logs jobs --job order", exitNotFound, `No line carries`)
	s.prints("logs jobs --job order-1 --tail 5", exitUsage)

	older, _ := standalone.OutputLogs(s.data)
	must(os.WriteFile(older, nil, 0o600))
	s.prints("logs jobs --job order-1", 0, `bad pear`, `first lines may be gone`)
	must(os.Chtimes(older, time.Time{}, began))
	s.until("logs jobs --job order-1", `^(\[echoes-0\] .*\n)+$`)
}

func TestStoredLogsOutlastTheOutputOfARun(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSteeredSpec(t, "history: {logs: Enabled}")
	s.prints("submit jobs --batch-id b --wait --lines "+s.file("rows", "bad pear\n"), exitDeadLetters)
	_, output := standalone.OutputLogs(s.data)
	must(os.Remove(output))
	s.prints("logs jobs --job b-1", 0, `Stored log of attempt 1`, `bad pear`)
}

// serveLogs is an API server with the pods a, b and c of pool p. The app of c has restarted.
func serveLogs(t *testing.T) restclient.Pods {
	var pods corev1.PodList
	for _, name := range []string{"a", "b", "c"} {
		var pod corev1.Pod
		pod.Name, pod.Labels = name, map[string]string{v1alpha1.LabelPool: "p"}
		app := corev1.ContainerStatus{Name: "app", ContainerID: name, State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}
		if name == "c" {
			app.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{}
		}
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{app}
		pods.Items = append(pods.Items, pod)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/api/v1/namespaces/shop/pods", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(pods)
	})
	mux.HandleFunc("/api/v1/namespaces/shop/pods/{pod}/log", func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		fmt.Fprintf(w, "INFO [job ana|1] previous=%s since=%s\nINFO [job ana|17] other\n", query.Get("previous"), query.Get("sinceTime"))
		fmt.Fprintf(w, "[ana|long] %send\n", strings.Repeat("x", maxLogLine))
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	core, err := restclient.For(&rest.Config{Host: server.URL, QPS: -1}, corev1.SchemeGroupVersion)
	must(err)
	return restclient.Pods{Core: core, Namespace: "shop"}
}

func TestLogsOfPods(t *testing.T) {
	pods, noon := serveLogs(t), time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	ranOn := func(id, state string, workers ...string) jobLines {
		job := client.Job{ID: id, State: state}
		for _, worker := range workers {
			job.History = append(job.History, client.Attempt{Worker: worker, StartedAt: noon, Outcome: "nacked"})
		}
		return linesOf(job)
	}
	logged := func(id string, workers ...string) jobLines {
		job := client.Job{ID: id, State: "dead-lettered"}
		for i, worker := range workers {
			job.History = append(job.History, client.Attempt{Number: i + 1, Worker: worker, Log: &jobjson.Log{Text: "\x1b[32mkept\x1b\n", Size: 9000, Cut: true}})
		}
		return linesOf(job)
	}
	for name, c := range map[string]struct {
		job        jobLines
		pool       string
		out, notes string
	}{
		"in the order of the attempts": {
			job: ranOn("ana|1", "dead-lettered", "c", "a"), notes: `^$`,
			out: `^\[c\] .*previous=true since=2026-01-01T11:55:00Z\n\[c\] .*previous= .*\n\[a\] .*\n$`,
		},
		"only the removed worker's stored log": {
			job: logged("ana|1", "z", "a"), out: `^\[z\] kept\\x1b\n\[a\] INFO.*\n$`, notes: `^Stored log of attempt 1 \(cut.*9000 bytes\):\n$`,
		},
		"a traceback beside the log": {
			job: linesOf(client.Job{ID: "ana|2", State: "dead-lettered", History: []client.Attempt{
				{Number: 1, Worker: "a", Log: &client.Log{Text: "printed"}, Output: &client.Output{Text: "KeyError"}},
			}}),
			out: `^\[a\] printed\n\[a\] KeyError\n$`, notes: `^Stored log.*\nOutput of attempt 1:\n$`,
		},
		"a pod without the lines": {job: logged("ana|2", "a"), out: `^\[a\] kept.*\n$`, notes: `^Stored log.*\n$`},
		"a removed worker":        {job: ranOn("ana|1", "dead-lettered", "z"), out: `^$`, notes: `^Pod z was removed.*\n.*jobs get f 'ana\|1'.*\nNo line.*\n$`},
		"an unrecorded worker":    {job: ranOn("ana|1", "confirmed", "a"), out: `\[b\] `, notes: `^$`},
		"another pool":            {job: ranOn("ana|1", "stored", "a"), pool: "q", out: `^$`, notes: `^No line`},
		"a long line":             {job: ranOn("ana|long", "stored", "a"), out: `^\[a\] \[ana\|long\] x+\n\[a\] x+end\n$`, notes: `^$`},
		"all jobs":                {out: `other`, notes: `^Pool q is scaled to zero.*\n.*jobs get f ID.*\n$`},
	} {
		t.Run(name, func(t *testing.T) {
			var out, notes strings.Builder
			g, cmd := gomega.NewWithT(t), logsCommand()
			cmd.SetOut(&out)
			cmd.SetErr(&notes)
			p := &podLogs{logsFlags: &logsFlags{jobID: c.job.id, job: c.job, pool: c.pool, tail: -1}, cmd: cmd, flow: "f", pods: pods}
			g.Expect(p.run(t.Context(), []client.Pool{{Name: "p", Desired: 3}, {Name: "q"}})).To(gomega.Succeed())
			g.Expect(out.String()).To(gomega.MatchRegexp(c.out))
			g.Expect(notes.String()).To(gomega.MatchRegexp(c.notes))
		})
	}
}

func TestJobsGetShowsEachDistinctTraceback(t *testing.T) {
	var job client.Job
	for i, text := range []string{"KeyError", "OSError", "OSError"} {
		job.History = append(job.History, client.Attempt{Number: i + 1, Log: &client.Log{Text: "\x1b[1mprinted\x1b[2J"}, Output: &client.Output{Text: text}})
	}
	gomega.NewWithT(t).Expect(describeJob(job, "", "")).To(gomega.MatchRegexp(
		`Output of attempt 1 .*\n  KeyError\n\nLog of attempt 2:\n  printed\\x1b\[2J\n\nLog of attempt 3:\n.*\n\nOutput of attempt 3 .*\n  OSError\n$`))
}
