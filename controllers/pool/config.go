package pool

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

const configKey = "config.json"

// configOf builds the ConfigMap that the pool's workers load and reload. workers is their maximum
// number, which determines the Lease intervals.
func configOf(pool *v1alpha1.WorkerPool, document runtimeconfig.Worker, workers int) (*corev1.ConfigMap, error) {
	interval := runtimeconfig.LeaseInterval(workers)
	document.LeaseRenewSec = int64(interval / time.Second)
	document.LeaseRenewBoundSec = int64(runtimeconfig.BoundLeaseInterval(interval) / time.Second)
	text, _, err := runtimeconfig.Marshal(document)
	if err != nil {
		return nil, err
	}
	return &corev1.ConfigMap{
		Namespace: pool.Namespace, Name: podbuilder.ConfigName(pool), Labels: podbuilder.WorkerLabels(pool),
		OwnerReferences: []metav1.OwnerReference{controllerRef(pool)},
		Data:            map[string]string{configKey: text},
	}, nil
}

func revisionConfigName(pool *v1alpha1.WorkerPool, revision string) string {
	return podbuilder.ConfigName(pool) + "." + revision
}

// storedConfig returns the name of the ConfigMap that a revision reads, its own or else the shared
// one, and the document in it. The spec stands in for a missing or damaged document.
func (r *Reconciler) storedConfig(ctx context.Context, pool *v1alpha1.WorkerPool, revision string) (name string, stored runtimeconfig.Worker, _ error) {
	for _, name = range []string{revisionConfigName(pool, revision), podbuilder.ConfigName(pool)} {
		var config corev1.ConfigMap
		err := r.Client.Get(ctx, client.ObjectKey{Namespace: pool.Namespace, Name: name}, &config)
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return "", stored, fmt.Errorf("reading the configuration %s: %w", name, err)
		}
		if json.Unmarshal([]byte(config.Data[configKey]), &stored) == nil {
			return name, stored, nil
		}
		break
	}
	return name, podbuilder.WorkerDocument(pool), nil
}

// ensureConfigs writes the documents of the revisions in use. They share one, unless the handler's
// kind, port or path changes together with the template. The older apps still listen where they did,
// so the new revision then gets its own.
func (r *Reconciler) ensureConfigs(ctx context.Context, o *observation) error {
	s := o.snapshot
	fresh := o.revisionChanged() && !slices.ContainsFunc(s.Workers, func(w Worker) bool { return w.Revision == s.Revision })
	o.configHashes = map[string]string{}
	// The newest revision comes first, because it decides what a shared document says.
	for _, revision := range slices.AppendSeq([]string{s.Revision}, maps.Keys(s.usedRevisions())) {
		name, stored, err := r.storedConfig(ctx, o.pool, revision)
		if err != nil {
			return err
		}
		doc := podbuilder.WorkerDocument(o.pool)
		switch {
		case o.configHashes[name] != "":
			continue
		case revision != s.Revision:
			doc.Handler = stored.Handler
			doc.HandlerPort = stored.HandlerPort
			doc.HandlerPath = stored.HandlerPath
		case fresh && (doc.Handler != stored.Handler || doc.HandlerPort != stored.HandlerPort || doc.HandlerPath != stored.HandlerPath):
			name = revisionConfigName(o.pool, revision)
		}
		config, err := configOf(o.pool, doc, s.maxPods())
		if err != nil {
			return err
		}
		config.Name = name
		o.configHashes[name] = runtimeconfig.Hash([]byte(config.Data[configKey]))
		if _, err := o.ownership.Ensure(ctx, config); err != nil {
			return err
		}
	}
	return nil
}

// pruneConfigs deletes the documents that no worker reads any more.
func (r *Reconciler) pruneConfigs(ctx context.Context, o *observation) error {
	used := map[string]bool{podbuilder.ConfigName(o.pool): o.pool.DeletionTimestamp != nil}
	for _, w := range o.snapshot.Workers {
		used[podbuilder.ConfigOf(w.pod)] = true
	}
	var list corev1.ConfigMapList
	if err := r.Client.List(ctx, &list, client.InNamespace(o.pool.Namespace), client.MatchingFields{indexPool: o.pool.Name}, noCacheWait); err != nil {
		return fmt.Errorf("listing the configurations: %w", err)
	}
	for i := range list.Items {
		config := &list.Items[i]
		if used[config.Name] || o.configHashes[config.Name] != "" || !metav1.IsControlledBy(config, o.pool) {
			continue
		}
		if err := client.IgnoreNotFound(r.Client.Delete(ctx, config)); err != nil {
			return fmt.Errorf("deleting the configuration %s: %w", config.Name, err)
		}
	}
	return nil
}
