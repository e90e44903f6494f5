package certs

import (
	"bytes"
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

// Watch returns a handler of events of the Secrets: it has those flows or pools reconciled whose entries have changed. suffix is what follows
// their names in those of their entries. A Secret that comes or goes concerns all of its namespace, which all lists.
//
// A namespace with n of them writes its Secret n times while they are made. If each time all were reconciled, that were n² reconciles.
func Watch(suffix string, all handler.MapFunc) handler.EventHandler {
	every := handler.EnqueueRequestsFromMapFunc(all)
	return handler.Funcs{
		CreateFunc: every.Create, DeleteFunc: every.Delete, GenericFunc: every.Generic,
		UpdateFunc: func(_ context.Context, e event.UpdateEvent, queue workqueue.TypedRateLimitingInterface[reconcile.Request]) {
			before, ok := e.ObjectOld.(*corev1.Secret)
			after, okToo := e.ObjectNew.(*corev1.Secret)
			if !ok || !okToo {
				return
			}
			for _, entry := range changed(before.Data, after.Data) {
				if name, ours := strings.CutSuffix(entry, suffix); ours {
					queue.Add(reconcile.Request{NamespacedName: types.NamespacedName{Namespace: after.Namespace, Name: name}})
				}
			}
		},
	}
}

// changed are the entries that differ between two states of a Secret. What stands before the first dot of a key is its entry: no name of a flow
// or pool has a dot in it.
func changed(before, after map[string][]byte) []string {
	var entries []string
	note := func(key string) {
		if entry, _, _ := strings.Cut(key, "."); !slices.Contains(entries, entry) {
			entries = append(entries, entry)
		}
	}
	for key, value := range after {
		if old, found := before[key]; !found || !bytes.Equal(old, value) {
			note(key)
		}
	}
	for key := range before {
		if _, found := after[key]; !found {
			note(key)
		}
	}
	slices.Sort(entries)
	return entries
}
