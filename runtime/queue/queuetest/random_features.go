package queuetest

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

var (
	walkKeys     = []string{"", "k", "kk"}
	walkStatuses = []string{"", queue.StatusStored, queue.StatusDeadLettered, queue.StatusConfirmed, queue.StatusDropped, queue.StatusCancelled}
)

func pick[T any](rt *rapid.T, what string, values ...T) T {
	return rapid.SampledFrom(values).Draw(rt, what)
}

// addFeatures adds the job features to a batch, if the back-end has them.
func (w *walk) addFeatures(rt *rapid.T, b *queue.Batch) {
	if !w.hasFeatures() {
		return
	}
	refs := func(what string) []queue.JobRef {
		if rapid.Bool().Draw(rt, "no "+what) {
			return nil
		}
		return drawRefs(rt, &w.model, what)
	}
	moment := func() time.Time { return pick(rt, "time", time.Time{}, w.in(0), w.in(time.Hour)) }
	for i := range b.Stores {
		b.Stores[i].Submitter = pick(rt, "submitter", "", "ann", "bob")
		if rapid.Bool().Draw(rt, "typed") {
			b.Stores[i].Job.Headers = map[string]string{"ce-type": "mail"}
		}
		if rapid.Bool().Draw(rt, "scheduled") {
			b.Stores[i].Schedule = &protocol.Schedule{
				NotBefore: moment(), Expires: moment(), Key: pick(rt, "key", walkKeys...), Priority: pick[protocol.Priority](rt, "priority", 0, 1, 2),
			}
		}
	}
	for _, r := range refs("history") {
		b.History = append(b.History, w.attemptOf(r, rapid.IntRange(1, 12).Draw(rt, "number")))
	}
	for _, r := range refs("reschedules") {
		b.Reschedules = append(b.Reschedules, queue.Reschedule{JobRef: r, NotBefore: moment()})
	}
	for _, r := range refs("checkpoints") {
		b.Checkpoints = append(b.Checkpoints, checkpointOf(r, pick(rt, "checkpoint", "", "one", "second")))
	}
	for _, r := range refs("cancels") {
		b.Cancels = append(b.Cancels, queue.Cancel{JobRef: r, Final: rapid.Bool().Draw(rt, "final")})
	}
	if rapid.Bool().Draw(rt, "results") {
		body := pick(rt, "body", "", "answer", strings.Repeat("large", 1000))
		for _, r := range b.Confirms {
			b.Results = append(b.Results, resultOf(r, body))
		}
	}
	if rapid.Bool().Draw(rt, "successes") {
		for _, r := range b.Confirms {
			b.History = append(b.History, w.successOf(r, 13, 1000*int(r.StoreSeq%4)))
		}
	}
	b.Callbacks = rapid.Bool().Draw(rt, "callbacks")
}

// tidy removes results and callbacks.
func (w *walk) tidy(rt *rapid.T) {
	if !w.hasFeatures() {
		return
	}
	want, wantTotals := w.model.results()
	got, totals := w.listResults(queue.ResultInfo{}, len(walkIDs))
	w.alike(rt, "results", []any{got, totals}, []any{want, wantTotals})
	refs, forgetAfter := drawRefs(rt, &w.model, "removals"), pick(rt, "forget after", 0, window, never)
	if len(want) > 0 && rapid.Bool().Draw(rt, "remove the oldest") {
		refs = append(refs, want[0].JobRef)
	}
	w.removeResults(forgetAfter, refs...)
	for _, r := range refs {
		w.model.removeResult(r, forgetAfter, w.clock.Now())
	}
	numbers := rapid.SliceOfN(rapid.Int64Range(0, w.model.lastCallback+1), 0, 3).Draw(rt, "delivered")
	w.removeCallbacks(numbers...)
	w.model.callbacks = slices.DeleteFunc(w.model.callbacks, func(c queue.Callback) bool { return slices.Contains(numbers, c.Number) })
}

// inspectAll compares what the job features show. It is a step of its own, because it takes
// many round trips.
func (w *walk) inspectAll(rt *rapid.T) {
	if !w.hasFeatures() {
		return
	}
	w.checkDetails(rt)
	want := w.model.all()
	for _, id := range walkIDs {
		w.alike(rt, "result of "+id, w.result(id), want[id].result)
	}
	w.alike(rt, "callbacks", w.callbacks(), append([]queue.Callback(nil), w.model.callbacks...))
}

func (w *walk) checkDetails(rt *rapid.T) {
	scan := queue.JobScan{
		Status: pick(rt, "status", walkStatuses...), Key: pick(rt, "key", walkKeys...),
		Type: pick(rt, "type", "", "", "mail", cloudevents.DefaultType), Limit: pick(rt, "limit", 1, 3, 20),
	}
	var matching []int64
	for _, id := range slices.Sorted(maps.Keys(w.model.jobs)) {
		j, got := w.model.jobs[id], w.inspect(id)
		if j.status == queue.StatusConfirmed || j.status == queue.StatusDropped {
			got.Submitter = j.submitter // it may be forgotten
		}
		if j.status == queue.StatusDropped {
			j.history = nil
		}
		w.alike(rt, "details of "+id,
			[]any{got.Status, got.Accepted, got.Schedule, got.CancelRequested, got.Submitter, got.History, got.CheckpointBytes, got.Type},
			[]any{j.status, j.accepted, j.schedule, j.cancelRequested, j.submitter, j.history, len(j.checkpoint), j.jobType})
	}
	for _, j := range w.model.all() {
		hasStatus := scan.Status == "" || scan.Status == j.status
		hasKey := scan.Key == "" || scan.Key == j.schedule.Key
		if hasStatus && hasKey && cloudevents.Selects(scan.Type, j.jobType) {
			matching = append(matching, j.seq)
		}
	}
	slices.Sort(matching)
	w.alike(rt, "scan", w.scan(scan), matching)
}

func (w *walk) alike(rt *rapid.T, what string, got, want any) {
	if diff := cmp.Diff(want, got); diff != "" {
		rt.Fatalf("%s: (-want +got)\n%s", what, diff)
	}
}
