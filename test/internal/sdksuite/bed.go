// Package sdksuite is the list of scenarios that every SDK must pass. test/sdk runs it against
// `workpulling run`, and test/e2e in a cluster. The programs under test are in sdk/scenarios.
package sdksuite

import (
	_ "embed"
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"text/template"
	"time"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/testkit"
)

// Flows are those of Manifests.
var Flows = []string{"main", "tight", "expiring", "forgetful", "failing", "batched", "mounted"}

const (
	secret  = "whsec_c2lnbnMgdGhlIGNhbGxiYWNrcyBvZiB0aGUgc2NlbmFyaW9z" //nolint:gosec // of a test flow
	timeout = 3 * time.Minute
)

//go:embed manifests.yaml.tmpl
var manifests string

// Manifests returns the flows and pools. style is "plain" or "async", and callbackURL may be empty.
func Manifests(image string, worker []string, style, callbackURL string) (string, error) {
	var text strings.Builder
	err := template.Must(template.New("").Parse(manifests)).Execute(&text, object{
		"Image": image, "Command": worker, "Style": style, "CallbackURL": callbackURL, "Secret": secret,
		"Pools": []object{
			{"Name": "main", "Flows": "main, tight, expiring, forgetful, failing", "Timeout": 600},
			{"Name": "batched", "Flows": "batched", "Timeout": 600},
			{"Name": "mounted", "Flows": "mounted", "Timeout": 4},
		},
	})
	return text.String(), err
}

// Bed is where the manifests run. After each disruption, the bed restarts what has stopped.
type Bed interface {
	// StartDriver starts another process with a client.
	StartDriver() *Driver
	// KillWorker and DrainWorker stop the worker of the pool main, whose app reported pid.
	KillWorker(pid int)
	DrainWorker()
	KillProducer(flow string)
}

// Callback is a request that the flow mounted has sent.
type Callback struct {
	Headers map[string]string
	Body    []byte
}

// Session is what a scenario works with.
type Session struct {
	gomega.Gomega
	Bed
	Driver *Driver
	// Callbacks is needed only by the scenarios that are LocalOnly.
	Callbacks <-chan Callback
}

type object = map[string]any

// Driver is a process that makes client calls, any number at a time.
type Driver struct {
	process *testkit.Process
	input   io.WriteCloser
	calls   atomic.Int64
	pending sync.Map // of call numbers to chan any
}

// StartDriver starts a command that runs driver.py or driver.ts.
func StartDriver(cmd *exec.Cmd) (*Driver, error) {
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	if err := errors.Join(inputErr, outputErr); err != nil {
		return nil, err
	}
	process, err := testkit.Start(cmd)
	if err != nil {
		return nil, err
	}
	d := &Driver{process: process, input: input}
	go func() {
		for replies := json.NewDecoder(output); ; {
			var reply struct {
				Number int64 `json:"number"`
				Value  any   `json:"value"`
			}
			if replies.Decode(&reply) != nil {
				return
			}
			if waiting, ok := d.pending.LoadAndDelete(reply.Number); ok {
				waiting.(chan any) <- reply.Value
			}
		}
	}()
	return d, nil
}

// Stop ends the process without letting its calls finish. Closing the input also works through kubectl exec.
func (d *Driver) Stop() {
	_ = d.input.Close()
	_ = d.process.AwaitExit(testkit.Timeout)
}

// start begins a call, and returns a function that waits for its value. An error is a value too:
// an object with "error", "message", "problem" and "batch". Bytes are an object with "bytes".
func (d *Driver) start(flow, call string, argument any, options ...object) func() any {
	number, reply := d.calls.Add(1), make(chan any, 1)
	d.pending.Store(number, reply)
	request := object{"number": number, "flow": flow, "call": call, "argument": argument, "options": append(options, object{})[0]}
	err := json.NewEncoder(d.input).Encode(request) // one Write, so lines do not interleave
	return func() any {
		select {
		case value := <-reply:
			return value
		case <-d.process.Done():
			return object{"error": "the driver has exited", "message": errors.Join(err, d.process.Wait())}
		case <-time.After(timeout):
			return object{"error": "the driver does not answer", "message": call}
		}
	}
}

func (s Session) call(flow, call string, argument any, options ...object) any {
	return s.Driver.start(flow, call, argument, options...)()
}

func (s Session) submit(flow string, payload any, options ...object) string {
	id := s.call(flow, "submit", payload, options...)
	s.ExpectWithOffset(1, id).To(gomega.BeAssignableToTypeOf(""))
	return id.(string)
}

// Run submits a job and returns its result.
func (s Session) Run(flow string, payload any, options ...object) any {
	return s.call(flow, "result", s.submit(flow, payload, options...))
}

// working submits a job to the flow main, and waits until its status shows the handler's progress.
func (s Session) working(payload object) string {
	id := s.submit("main", payload)
	s.EventuallyWithOffset(1, s.call, timeout, 50*time.Millisecond).WithArguments("main", "status", id).
		Should(has(object{"phase": "running", "percent": 40, "message": "wörking"}))
	return id
}

// hold is a payload whose job opens the gate "<gate> reached", waits for gate, and returns its name.
func hold(gate string) object { return object{"do": "hold", "gate": gate} }

func (s Session) open(gate string) {
	s.ExpectWithOffset(1, s.Run("main", object{"do": "open", "gate": gate})).To(gomega.BeNil())
}

func (s Session) awaitGate(gate string) {
	s.ExpectWithOffset(1, s.Run("main", hold(gate))).To(gomega.Equal(gate))
}

// countStored returns how many jobs a flow stores during work, by the sequences of a job before and after it.
func (s Session) countStored(flow string, work func()) int {
	sequence := func() int {
		status := s.call(flow, "wait", s.submit(flow, "marker"))
		s.Expect(status).To(has(object{"state": "succeeded"}))
		return int(status.(object)["details"].(object)["sequence"].(float64))
	}
	before := sequence()
	work()
	return sequence() - before - 1
}

// has matches an object that has these members, which are values or matchers.
func has(members object) gomega.OmegaMatcher {
	var all []gomega.OmegaMatcher
	for name, want := range members {
		if number, ok := want.(int); ok {
			want = float64(number)
		}
		all = append(all, gomega.HaveKeyWithValue(name, want))
	}
	return gomega.And(all...)
}

// isError matches an error of the SDK whose message contains text.
func isError(kind, text string) gomega.OmegaMatcher {
	return has(object{"error": kind, "message": gomega.ContainSubstring(text)})
}

// numbers returns from, from+1 and so on, as a driver would report them.
func numbers(from float64, count int) []any {
	list := make([]any, count)
	for i := range list {
		list[i] = from + float64(i)
	}
	return list
}
