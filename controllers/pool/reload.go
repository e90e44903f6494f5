package pool

import (
	"context"
	"fmt"
	"reflect"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

const (
	// reloadBatch bounds the workers that one reconcile asks and patches for an edit.
	reloadBatch = 50
	// reloadWait is the time that the kubelet and the sidecar get after a patch. It doubles each time.
	reloadWait = 3 * time.Second
	// maxRefreshes bounds the patches of one pod. A patch can overtake the ConfigMap on its way to
	// the kubelet, so one is not enough.
	maxRefreshes = 3
)

// reloads tracks the workers that may not have the pool's latest settings.
type reloads struct {
	// settings leaves out the Lease intervals, which change with the pool's size and are not urgent.
	settings runtimeconfig.Worker
	pending  map[string]reload // by UID
}

type reload struct {
	refreshes int
	due       time.Time
}

// reloadWorkers brings an edit to the running workers, and notes in o whether a ready one lacks it.
// It costs nothing once each has reported the hash of its document.
func (r *Reconciler) reloadWorkers(ctx context.Context, o *observation, state *poolState) {
	if o.configHashes == nil {
		return
	}
	settings := podbuilder.WorkerDocument(o.pool)
	before := state.reloads
	edited := !reflect.DeepEqual(settings, before.settings)
	pending := map[string]reload{}
	state.reloads = reloads{settings, pending}
	due := filter(o.snapshot.Workers, func(w Worker) bool {
		entry, found := before.pending[w.UID]
		checkDue := found && !o.now.Before(entry.due)
		return w.queryable() && !w.queried && (edited || checkDue)
	})
	r.queryWorkers(ctx, o, state, due[:min(len(due), reloadBatch)])
	patches := 0
	for _, w := range o.snapshot.Workers {
		entry, found := before.pending[w.UID]
		if edited {
			// A new leader has asked every worker, and assumes no edit for those that were silent.
			entry = reload{}
			found = before.pending != nil || w.Work != nil
		}
		hash := o.configHashes[podbuilder.ConfigOf(w.pod)]
		loaded := w.Work != nil && (w.configHash == hash || w.configHash == "")
		givenUp := w.calls.unreachable() && entry.refreshes == maxRefreshes
		if !found || hash == "" || loaded || givenUp {
			continue
		}
		if w.queried && !o.now.Before(entry.due) && patches < reloadBatch {
			entry.due = o.now.Add(reloadWait << entry.refreshes)
			if entry.refreshes < maxRefreshes {
				entry.refreshes++
				patches++
				children.RefreshConfiguration(ctx, r.Client, []corev1.Pod{*w.pod}, fmt.Sprintf("%s-%d", hash, entry.refreshes))
			}
		}
		pending[w.UID] = entry
		o.reloading = o.reloading || w.queryable()
		if w.live() && w.Ready && !w.calls.unreachable() {
			o.configPending = "worker " + w.Name + " has not loaded the new settings yet"
		}
	}
}
