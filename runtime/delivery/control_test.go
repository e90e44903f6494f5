package delivery

import (
	"slices"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// This file has the helpers of the tests of cancellations, outcomes and reports.

func (w *world) inspect(id string) queue.JobDetails {
	w.t.Helper()
	details, ok, err := w.queue.Inspect(w.t.Context(), id)
	if err != nil || !ok {
		w.t.Fatalf("inspecting %s: found %t, %v", id, ok, err)
	}
	return details
}

func (w *world) cancel(ids ...string) {
	w.t.Helper()
	ev := CancelRequested{Audit: "by test"}
	for _, id := range ids {
		ev.Refs = append(ev.Refs, w.inspect(id).JobRef)
	}
	w.step(ev)
	w.run()
}

// auditTrail returns the action and text of each line.
func (w *world) auditTrail() (trail []string) {
	w.t.Helper()
	lines, err := w.queue.ListAudit(w.t.Context(), 0, 100)
	w.equal("reading the audit trail", err, nil)
	for _, line := range lines {
		trail = append(trail, line.Action+": "+line.Text)
	}
	return trail
}

func (w *world) same(what string, got, want any) {
	w.t.Helper()
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		w.t.Fatalf("%s (-want +got):\n%s", what, diff)
	}
}

// reloadQueue makes the Controller load again, as it does after failed stores.
func (w *world) reloadQueue() {
	w.ctl.takes()
	w.ctl.reload(w.now)
	w.taken = true
	w.act()
	w.run()
}

// idle checks that the Controller holds nothing for a later write.
func (w *world) idle() {
	w.t.Helper()
	w.same("unwritten bytes, ends and unclaimed jobs",
		[]int{w.ctl.writes.unwrittenBytes + w.ctl.writes.historyBytes, w.ctl.settler.settling, len(w.ctl.jobs.parked[waits.Claim])}, []int{0, 0, 0})
}

// answer ends a handler, and lets the worker send its settlement.
func (tw *testWorker) answer(id string, done HandlerDone) {
	tw.w.t.Helper()
	start, ok := tw.running[id]
	if !ok {
		tw.w.t.Fatalf("%s does not run on %s", id, tw.name)
	}
	delete(tw.running, id)
	done.Run = start.Run
	tw.step(done)
	tw.w.run()
	tw.w.advance(10 * time.Millisecond)
}

func receivedOf[M protocol.ToWorker](tw *testWorker) (messages []M) {
	for _, m := range tw.received {
		if m, ok := m.(M); ok {
			messages = append(messages, m)
		}
	}
	return messages
}

func (tw *testWorker) toldToCancel() bool { return len(receivedOf[protocol.CancelJobs](tw)) > 0 }

func (w *world) wrote(hit func(queue.Batch) bool) bool { return slices.ContainsFunc(w.batches, hit) }
