//go:build compat

package compat

import (
	"bytes"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/producer/backup"
	"github.com/workpulling/workpulling/runtime/queue"
)

func (i installation) export(t *testing.T, program tree) []byte {
	cmd := i.command(t, program, 0, "queue", "export", "orders", "-o", "-")
	cmd.Stderr = t.Output()
	export, err := cmd.Output()
	must(t, err)
	return export
}

func (i installation) restore(t *testing.T, program tree, export []byte) {
	file := filepath.Join(i.dir, "export.ndjson")
	must(t, os.WriteFile(file, export, 0o600))
	cmd := i.command(t, program, 0, "queue", "import", "orders", file)
	cmd.Stderr = t.Output()
	must(t, cmd.Run())
}

// contents is what an export holds.
type contents struct {
	Cursor, LastCallback int64
	Audit                []queue.AuditLine
	Records              []queue.Record
	Metadata             []queue.Metadata
	Results              []queue.StoredResult
	Callbacks            []queue.Callback
}

func contentsOf(t *testing.T, export []byte) contents {
	_, s, err := backup.Read(bytes.NewReader(export))
	must(t, err)
	return contents{
		s.Cursor, s.LastCallback, s.Audit,
		collect(t, s.Records), collect(t, s.Metadata), collect(t, s.Results), collect(t, s.Callbacks),
	}
}

func collect[T any](t *testing.T, values iter.Seq2[T, error]) (all []T) {
	for value, err := range values {
		must(t, err)
		all = append(all, value)
	}
	return all
}

// featuredJobs together use every feature of format 4.
type featuredJobs struct{ delayed, cancelled, confirmed, dead, checkpointed *job }

func (f featuredJobs) all() []*job {
	return []*job{f.delayed, f.cancelled, f.confirmed, f.dead, f.checkpointed}
}

// leaveFeaturedJobs runs a program until it has stored the jobs, and kills it.
func (i installation) leaveFeaturedJobs(t *testing.T, program tree) featuredJobs {
	named := func(name string) *job { return plainJob(name, name) }
	f := featuredJobs{named("delayed"), named("cancelled"), named("confirmed"), named("invalid"), named("checkpoint")}
	for option, value := range map[string]string{"Delay": "1h", "Expires": "2h", "Priority": "high", "Key": "tenant"} {
		f.delayed.header.Set("Workpulling-"+option, value)
		f.cancelled.header.Set("Workpulling-"+option, value)
	}
	r := i.start(t, program, 1)
	defer r.stop(os.Kill)
	r.submit(f.all()...)
	r.call(http.MethodDelete, f.cancelled.path(), nil, "")
	r.expectFinished([]*job{f.confirmed, f.dead}, i.dir)
	gomega.NewWithT(t).Eventually(func() contents { return contentsOf(t, i.export(t, program)) }, time.Minute, 200*time.Millisecond).Should(gomega.And(
		gomega.HaveField("Records", gomega.ContainElements(
			gomega.HaveField("Schedule.Key", "tenant"),
			gomega.HaveField("Status", queue.StatusCancelled),
			gomega.And(gomega.HaveField("Checkpoint", []byte("checkpoint")), gomega.HaveField("History", gomega.HaveLen(1))),
		)),
		gomega.HaveField("Results", gomega.HaveLen(1)),
		gomega.HaveField("Callbacks", gomega.HaveLen(3)),
	))
	for _, j := range f.all() {
		j.state = r.lookUp(j)
	}
	return f
}

// handover is one way in which the data of one program reach the other.
type handover struct {
	kind           string
	writer, reader tree
	imported       bool
}

// forEachHandover runs a test for each kind of queue, in both directions, with and without an export.
func forEachHandover(t *testing.T, test func(*testing.T, handover)) {
	for _, kind := range queueKinds {
		for name, h := range map[string]handover{
			"queue of the release":  {kind, released, current, false},
			"queue of this tree":    {kind, current, released, false},
			"export of the release": {kind, released, current, true},
			"export of this tree":   {kind, current, released, true},
		} {
			t.Run(kind+" "+name, func(t *testing.T) {
				t.Parallel()
				test(t, h)
			})
		}
	}
}

// transfer returns the installation that the reader works on.
func (h handover) transfer(t *testing.T, flow installation) installation {
	if !h.imported {
		return flow
	}
	restored := install(t, h.kind)
	restored.spec = flow.spec
	restored.restore(t, h.reader, flow.export(t, h.writer))
	return restored
}

// pass is transfer for data that a load does not change. It lets the reader load the queue and calls
// check, and then demands that the queue still holds all that the writer stored.
func (h handover) pass(t *testing.T, flow installation, check func(*run)) installation {
	// Only the release's exports are compared, because this tree may store more.
	want := contentsOf(t, flow.export(t, released))
	flow = h.transfer(t, flow)
	r := flow.start(t, h.reader, 0)
	check(r)
	r.stop(os.Interrupt)
	if diff := cmp.Diff(want, contentsOf(t, flow.export(t, released))); diff != "" {
		t.Errorf("the queue (-written +read):\n%s", diff)
	}
	return flow
}

// startReceiver starts a receiver of callbacks, which refuses them until accept is called.
func startReceiver(t *testing.T) (url string, accept func()) {
	var accepting atomic.Bool
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !accepting.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(receiver.Close)
	return receiver.URL, func() { accepting.Store(true) }
}

func (i installation) expectCallbacksDelivered(t *testing.T, program tree) {
	gomega.NewWithT(t).Eventually(func() []queue.Callback { return contentsOf(t, i.export(t, program)).Callbacks }, time.Minute, 200*time.Millisecond).
		Should(gomega.BeEmpty())
}

// The reader takes over the writer's queue, or imports its export. It must find all that the writer
// stored, go on with it, and leave a queue that the writer opens again.
func TestJobFeaturesAndExportsSurviveUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	if released.isFirstRelease() {
		t.Skip("this release has neither job features nor exports")
	}
	forEachHandover(t, func(t *testing.T, h handover) {
		g, flow := gomega.NewWithT(t), install(t, h.kind)
		receiver, accept := startReceiver(t)
		flow.spec = fmt.Sprintf("%s\n  results: {retentionSeconds: 3600}\n  callback: {url: %q}", longBackOff, receiver)
		jobs := flow.leaveFeaturedJobs(t, h.writer)
		flow = h.pass(t, flow, func(r *run) {
			g.Expect(r.call(http.MethodGet, jobs.confirmed.path()+"/result", nil, "")).To(gomega.BeEquivalentTo("confirmed"))
		})

		accept()
		r := flow.start(t, h.reader, 1)
		r.expectUnchanged(jobs.all())
		r.call(http.MethodPost, jobs.delayed.path()+"/run", nil, "")
		r.expectFinished([]*job{jobs.delayed}, flow.dir)
		flow.expectCallbacksDelivered(t, h.reader)
		r.stop(os.Kill)

		r = flow.start(t, h.writer, 0)
		defer r.stop(os.Interrupt)
		r.expectUnchanged(jobs.all())
		g.Expect(r.call(http.MethodGet, jobs.delayed.path()+"/result", nil, "")).To(gomega.BeEquivalentTo("delayed"))
	})
}
