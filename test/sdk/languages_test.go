//go:build sdk

package sdk

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/internal/testkit"
)

// goWorkerArgument makes the test program serve the Go tasks instead of running tests.
const goWorkerArgument = "serve-go-tasks"

// languageManifests are a flow and a pool that have the name of the worker's language.
const languageManifests = `---
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata: {name: %[1]s}
spec: {results: {}}
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata: {name: %[1]s}
spec:
  flows: [%[1]s]
  replicas: 1
  handler: %[2]s
  template: {spec: {containers: [{name: app, image: sdk.invalid/none, command: %[3]s}]}}
`

type mail struct {
	To     string `json:"to"`
	Copies []int  `json:"copies"`
}

type receipt struct {
	mail
	Language string `json:"language"`
}

type message struct {
	Text string `json:"text"`
}

// sdk/scenarios/languages.py and languages.ts have the same tasks.
var (
	send = workpulling.NewTask("send", func(_ context.Context, in mail) (receipt, error) { return receipt{in, "go"}, nil }, workpulling.TaskOptions{Attempts: 2})
	echo = workpulling.NewTask("echo", func(_ context.Context, in message) (string, error) { return in.Text, nil })
	ping = workpulling.NewTask("ping", func(context.Context, struct{}) (struct{}, error) { return struct{}{}, nil })
)

func serveGoTasks() {
	if err := workpulling.Serve(context.Background(), workpulling.Tasks(send, echo, ping)); err != nil {
		log.Fatal(err)
	}
}

// Go, Python and TypeScript submit each other's tasks.
func TestLanguages(t *testing.T) {
	g := NewWithT(t)
	all := beds(t)
	self, err := os.Executable()
	g.Expect(err).NotTo(HaveOccurred())
	python := all["python"].command("languages")
	typescript := all["typescript"].command("languages")
	workers := map[string]struct {
		handler string
		command []string
	}{
		"go":         {"{stream: {}}", []string{self, goWorkerArgument}},
		"python":     {"{http: {port: 8080}}", append(python, "serve", "python")},
		"typescript": {"{http: {port: 8080}}", append(typescript, "serve", "typescript")},
	}
	var manifests []byte
	for flow, worker := range workers {
		command, err := json.Marshal(worker.command)
		g.Expect(err).NotTo(HaveOccurred())
		manifests = fmt.Appendf(manifests, languageManifests, flow, worker.handler, command)
	}
	b := &bed{t: t, dir: t.TempDir()}
	g.Expect(os.WriteFile(filepath.Join(b.dir, "flow.yaml"), manifests, 0o600)).To(Succeed())
	b.start()
	t.Chdir(b.dir) // where each submitter finds the run

	for flow := range workers {
		t.Run("go to "+flow, func(t *testing.T) { submitGoTasks(t, flow) })
		for language, command := range map[string][]string{"python": python, "typescript": typescript} {
			if language == flow {
				continue // each SDK has its own tests
			}
			t.Run(language+" to "+flow, func(t *testing.T) {
				submitter := testkit.Spawn(t, exec.Command(command[0], append(command[1:], "submit", flow)...))
				NewWithT(t).Expect(submitter.AwaitExit(testkit.Timeout)).To(Succeed())
				NewWithT(t).Expect(submitter.Wait()).To(Succeed())
			})
		}
	}
}

func submitGoTasks(t *testing.T, flow string) {
	g := NewWithT(t)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	client, err := workpulling.Connect(ctx, flow)
	g.Expect(err).NotTo(HaveOccurred())
	defer client.Close()

	sent := mail{To: "Zoë", Copies: []int{1, 2}}
	g.Expect(resultOf(ctx, client, send, sent)).To(Equal(receipt{sent, flow}))
	// A string must stay the same even if it looks like JSON, or like no result.
	for _, text := range []string{"<café>\n", `"quoted"`, "7", "null", ""} {
		g.Expect(resultOf(ctx, client, echo, message{text})).To(Equal(text))
	}
	g.Expect(resultOf(ctx, client, ping, struct{}{})).To(BeZero())
}

func resultOf[In, Out any](ctx context.Context, client *workpulling.Client, task workpulling.Task[In, Out], in In) (out Out, err error) {
	handle, err := task.Submit(ctx, client, in)
	if err != nil {
		return out, err
	}
	return handle.Result(ctx)
}
