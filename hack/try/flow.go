package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/base/backoff"
)

const manifest = `
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata: {name: words}
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata: {name: words}
spec:
  flows: [words]
  replicas: 3
  concurrency: 4
  template: {spec: {containers: [{name: app, image: app, command: [%q, worker, %q]}]}}
`

// flow is a running `workpulling run`.
type flow struct {
	resultsFile string
	client      *http.Client
	process     *os.Process
	ended       chan struct{}
}

// startFlow runs the manifest with its data in dir, and calls onExit when the run has ended.
func startFlow(binary, dir string, onExit func(error)) (*flow, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	data := filepath.Join(dir, "data")
	f := &flow{resultsFile: filepath.Join(dir, "results"), ended: make(chan struct{})}
	f.client = &http.Client{Transport: &http.Transport{
		MaxIdleConnsPerHost: submitters,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(data, "run", "intake.sock"))
		},
	}}
	var output bytes.Buffer
	run := exec.Command(binary, "run", "-f", "-", "--data", data, "--listen", "none", "--quiet")
	run.Stdin = strings.NewReader(fmt.Sprintf(manifest, self, f.resultsFile))
	run.Stdout, run.Stderr = &output, &output
	if err := run.Start(); err != nil {
		return nil, err
	}
	f.process = run.Process
	go func() {
		defer close(f.ended)
		onExit(errors.Join(run.Wait(), fmt.Errorf("workpulling run ended early:\n%s", &output)))
	}()
	return f, nil
}

func (f *flow) stop() {
	f.client.CloseIdleConnections()
	_ = f.process.Signal(os.Interrupt) // fails only if the run has ended
	<-f.ended
}

// runJob submits a file and returns the job's id when a worker has confirmed it. Repeating the
// request is safe, because the same key is the same job.
func (f *flow) runJob(ctx context.Context, name string, text []byte) (string, error) {
	for {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://localhost/v1/flows/words/jobs?wait=confirmed", bytes.NewReader(text))
		if err != nil {
			return "", err
		}
		request.Header.Set("Idempotency-Key", fmt.Sprintf("%x", sha256.Sum256([]byte(name))))
		request.Header.Set("Content-Type", "application/octet-stream")
		if response, err := f.client.Do(request); err == nil {
			body, _ := io.ReadAll(response.Body) // a cut answer is repeated like any other failure
			response.Body.Close()
			var job struct{ ID, State string }
			if json.Unmarshal(body, &job) == nil && job.State == "confirmed" {
				return job.ID, nil
			}
			if job.State == "dead-lettered" || response.StatusCode/100 == 4 && response.StatusCode != http.StatusTooManyRequests {
				return "", fmt.Errorf("%q: %s: %s", name, response.Status, body)
			}
		}
		if !backoff.Sleep(ctx, 50*time.Millisecond) {
			return "", context.Cause(ctx)
		}
	}
}
