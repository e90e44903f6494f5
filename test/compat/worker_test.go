//go:build compat

package compat

import (
	"context"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/internal/testkit"
)

func TestAReleasedWorkerRunsTheJobsOfANewProducer(t *testing.T) {
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "secret")
	program := released.buildProgram(t, "worker")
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
	gomega.NewWithT(t).Expect(status.History[0].Log).To(gomega.BeZero(), "the worker has reported that the job logged nothing")
}
