package certs

import (
	"bytes"
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

// Watch returns an event handler for the certificate Secrets. An update enqueues the owners of the
// changed entries, whose names are the owner's name and suffix. Other events enqueue what all lists.
//
// Creating n flows updates the Secret n times, so enqueuing all each time would cost n² reconciles.
func Watch(suffix string, all handler.MapFunc) handler.EventHandler {
	enqueueAll := handler.EnqueueRequestsFromMapFunc(all)
	return handler.Funcs{
		CreateFunc: enqueueAll.Create, DeleteFunc: enqueueAll.Delete, GenericFunc: enqueueAll.Generic,
		UpdateFunc: func(_ context.Context, e event.UpdateEvent, queue workqueue.TypedRateLimitingInterface[reconcile.Request]) {
			before, oldOK := e.ObjectOld.(*corev1.Secret)
			after, newOK := e.ObjectNew.(*corev1.Secret)
			if !oldOK || !newOK {
				return
			}
			for _, entry := range changedEntries(before.Data, after.Data) {
				if name, hasSuffix := strings.CutSuffix(entry, suffix); hasSuffix {
					queue.Add(reconcile.Request{Namespace: after.Namespace, Name: name})
				}
			}
		},
	}
}

// changedEntries returns the names of the entries that differ between two versions of a Secret. A
// key's entry is the part before its first dot: names of flows and pools contain none.
func changedEntries(before, after map[string][]byte) []string {
	var entries []string
	add := func(key string) {
		if entry, _, _ := strings.Cut(key, "."); !slices.Contains(entries, entry) {
			entries = append(entries, entry)
		}
	}
	for key, value := range after {
		if old, found := before[key]; !found || !bytes.Equal(old, value) {
			add(key)
		}
	}
	for key := range before {
		if _, found := after[key]; !found {
			add(key)
		}
	}
	slices.Sort(entries)
	return entries
}
