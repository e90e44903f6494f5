package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/client-go/rest"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/testkit"
)

// withSuspended is a backend whose flow has the suspended task "scan".
type withSuspended struct {
	backend
	edited bool
}

func (w *withSuspended) setTaskSuspended(context.Context, string, string, bool) ([]string, error) {
	w.edited = true
	return []string{"scan"}, nil
}

func TestSuspendTaskChecksTheNameAndAwaitsTheProducer(t *testing.T) {
	const (
		declared  = `200 {"limitedTasks":[],"declaredTasks":{"tasks":[{"name":"mail"}]}}`
		confirmed = `200 {"limitedTasks":[{"type":"mail","suspended":true}],"declaredTasks":{"tasks":[{"name":"mail"}]}}`
	)
	for name, c := range map[string]struct {
		task, text    string
		answers       []string
		want          error
		known, edited bool
	}{
		"confirmed late": {task: "mail", answers: []string{declared, declared, confirmed}, known: true, edited: true},
		"unconfirmed":    {task: "mail", answers: []string{declared}, want: ErrUnavailable, edited: true},
		"misspelt":       {task: "mial", answers: []string{declared}, want: ErrNotFound, text: `you may mean "mail"`},
		"undeclared":     {task: "x", answers: []string{`200 {"limitedTasks":[{"type":"x","suspended":true}]}`}, edited: true},
		"producer down":  {task: "mail", answers: []string{"lost", "lost", confirmed}, known: true, edited: true},
		"only may patch": {task: "mail", answers: []string{"403 {}"}, edited: true},
	} {
		testkit.Synctest(t, func(t *testing.T) {
			flow, producer := script(c.answers...)
			spec := &withSuspended{backend: producer}
			flow.client.backend = spec
			known, err := flow.SuspendTask(t.Context(), c.task)
			if !errors.Is(err, c.want) || !strings.Contains(fmt.Sprint(err), c.text) || known != c.known || spec.edited != c.edited {
				t.Errorf("%s: error %v, known %t, edited %t", name, err, known, spec.edited)
			}
		})
	}
}

func TestResumeTaskRefusesOnlyAnUnknownName(t *testing.T) {
	for task, want := range map[string]string{"scan": "<nil>", "mail": "<nil>", "scna": `flow f has no suspended task "scna"; it has ["scan"]`} {
		flow, producer := script(`200 {"declaredTasks":{"tasks":[{"name":"mail"}]}}`)
		flow.client.backend = &withSuspended{backend: producer}
		if got := fmt.Sprint(flow.ResumeTask(t.Context(), task)); got != want {
			t.Errorf("%s: got %s, want %s", task, got, want)
		}
	}
}

// contestedFlow serves patches of one flow. Another editor suspends the task "theirs" just before each of the first writes.
type contestedFlow struct {
	flow      v1alpha1.WorkPullingFlow
	conflicts int
	oldCRD    bool
}

func (c *contestedFlow) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var patch v1alpha1.WorkPullingFlow
	_ = json.NewDecoder(r.Body).Decode(&patch)
	w.Header().Set("Content-Type", "application/json")
	switch isWrite := patch.ResourceVersion != ""; {
	case isWrite && c.conflicts > 0:
		c.conflicts--
		c.flow.ResourceVersion += "0"
		c.flow.Spec.SuspendTasks = []string{"theirs"}
		fallthrough
	case isWrite && patch.ResourceVersion != c.flow.ResourceVersion:
		w.WriteHeader(http.StatusConflict)
		_, _ = fmt.Fprint(w, `{"apiVersion":"v1","kind":"Status","status":"Failure","reason":"Conflict","code":409}`)
		return
	case isWrite && !c.oldCRD:
		c.flow.Spec.SuspendTasks = patch.Spec.SuspendTasks
	}
	_ = json.NewEncoder(w).Encode(c.flow)
}

func TestConcurrentSuspensionsKeepEachOthersNames(t *testing.T) {
	for name, c := range map[string]struct {
		server contestedFlow
		want   []string
		err    error
	}{
		"alone":        {want: []string{"mine"}},
		"another edit": {server: contestedFlow{conflicts: 1}, want: []string{"theirs", "mine"}},
		"older CRD":    {server: contestedFlow{oldCRD: true}, err: ErrUnsupported},
	} {
		c.server.flow.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("WorkPullingFlow"))
		c.server.flow.ResourceVersion = "1"
		server := httptest.NewServer(&c.server)
		client, err := ForCluster(&rest.Config{Host: server.URL}, "shop", Options{})
		if err != nil {
			t.Fatal(err)
		}
		_, err = client.backend.setTaskSuspended(t.Context(), "f", "mine", true)
		server.Close()
		if diff := cmp.Diff(c.want, c.server.flow.Spec.SuspendTasks); diff != "" || !errors.Is(err, c.err) {
			t.Errorf("%s: error %v (-want +got):\n%s", name, err, diff)
		}
	}
}

func TestAnOlderProducerDeclaresNoTasks(t *testing.T) {
	flow, _ := script(`404 {"type":"x/no-such-path"}`)
	if table, err := flow.DeclaredTasks(t.Context()); table != nil || err != nil {
		t.Errorf("got %v, %v; want no table and no error", table, err)
	}
}
