//go:build compat

package compat

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/internal/producer/jobjson"
	"github.com/workpulling/workpulling/internal/testkit"
)

// appLog is what serveApp logs for each job.
var appLog = strings.Repeat("log\n", 1024)

func (r *run) firstAttempt(j *job) jobjson.Attempt {
	var details jobjson.Job
	must(r.t, json.Unmarshal(r.call(http.MethodGet, j.path(), nil, ""), &details))
	return details.History[0]
}

func TestLogsAndInputsSurviveARollbackAndAnExport(t *testing.T) {
	t.Parallel()
	if !released.hasSchedules() {
		t.Skip("this is promised only from 7f32ab11 on")
	}
	for _, kind := range queueKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			g := gomega.NewWithT(t)
			flow := install(t, kind)
			flow.spec = "history: {logs: Enabled, inputs: Enabled}"
			r := flow.start(t, current, 1)
			jobs := r.submit(plainJob("good", strings.Repeat("\x00\xff", 1800)), plainJob("bad", "invalid"))
			r.expectFinished(jobs, flow.dir)
			r.stop(os.Interrupt)

			flow.spec = ""
			r = flow.start(t, released, 0)
			r.expectUnchanged(jobs)
			g.Expect(r.firstAttempt(jobs[1]).Output.Text).To(gomega.Equal("not a document\n" + appLog))
			r.stop(os.Interrupt)

			flow = handover{kind, released, current, true}.transfer(t, flow)
			flow = handover{kind, current, current, true}.transfer(t, flow)
			r = flow.start(t, current, 0)
			for _, j := range jobs {
				g.Expect(r.firstAttempt(j).Log).To(gomega.Equal(&jobjson.Log{Text: appLog, Size: 4096}))
				g.Expect(r.call(http.MethodGet, j.path()+"/payload", nil, "")).To(gomega.BeEquivalentTo(j.payload))
			}
			g.Expect(r.firstAttempt(jobs[1]).Output.Text).To(gomega.Equal("not a document\n"))
			r.stop(os.Interrupt)
		})
	}
}

func TestAReleasedWorkerRunsTheJobsOfAFlowWithHistory(t *testing.T) {
	t.Parallel()
	if !released.hasSchedules() {
		t.Skip("this is promised only from 7f32ab11 on")
	}
	secret := filepath.Join(t.TempDir(), "secret")
	program := buildGoProgram(t, released, "worker")
	p, err := workpulling.NewProducer(workpulling.ProducerOptions{
		Queue: workpulling.Memory(), Listen: "127.0.0.1:0", SharedSecret: secret, History: workpulling.HistoryOptions{Logs: true, Inputs: true},
	})
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 2*testkit.Timeout)
	defer cancel()
	go p.Run(ctx) //nolint:errcheck // the calls below fail with it
	testkit.Spawn(t, exec.Command(program, p.Address(), secret))
	receipt, err := p.Submit(ctx, workpulling.Job{ID: "a", Payload: []byte("x")})
	must(t, err)
	must(t, p.WaitConfirmed(ctx, receipt))
	status, err := p.Lookup(ctx, "a")
	must(t, err)
	gomega.NewWithT(t).Expect(status.History[0].Log.NotKept).To(gomega.Equal(history.NotSent.String()))
}
