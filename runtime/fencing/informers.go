package fencing

import (
	"context"
	"fmt"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/tools/cache"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

var (
	podResource   = schema.GroupVersionResource{Version: "v1", Resource: "pods"}
	poolResource  = v1alpha1.GroupVersion.WithResource("workerpools")
	leaseResource = coordinationv1.SchemeGroupVersion.WithResource("leases")
)

// newPodInformer caches only the metadata of a namespace's pods.
func newPodInformer(client metadata.Interface, namespace string) cache.SharedIndexInformer {
	resource := client.Resource(podResource).Namespace(namespace)
	return newInformer(client, &metav1.PartialObjectMetadata{}, cache.Indexers{}, &cache.ListWatch{
		ListWithContextFunc:  func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return resource.List(ctx, o) },
		WatchFuncWithContext: resource.Watch,
	})
}

// newDynamicInformer caches the objects of a namespace that match a label selector.
func newDynamicInformer(client dynamic.Interface, gvr schema.GroupVersionResource, namespace, selector string) cache.SharedIndexInformer {
	resource := client.Resource(gvr).Namespace(namespace)
	return newInformer(client, &unstructured.Unstructured{}, cache.Indexers{}, &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			o.LabelSelector = selector
			return resource.List(ctx, o)
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			o.LabelSelector = selector
			return resource.Watch(ctx, o)
		},
	})
}

func newInformer(client any, example runtime.Object, indexers cache.Indexers, source *cache.ListWatch) cache.SharedIndexInformer {
	return cache.NewSharedIndexInformer(cache.ToListWatcherWithWatchListSemantics(relistAfterRestore(source), client), example, 0, indexers)
}

// relistAfterRestore makes source check the API server's resource version before it resumes a
// watch. After an etcd restore, a watch from a higher version reports nothing until the server
// reaches that version again, and never reports the objects that the restore removed. Failing the
// watch as expired makes the informer list again and report those as deleted.
func relistAfterRestore(source *cache.ListWatch) *cache.ListWatch {
	startWatch := source.WatchFuncWithContext
	source.WatchFuncWithContext = func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
		if o.ResourceVersion != "" && o.ResourceVersion != "0" {
			if err := checkServerReached(ctx, source, o.ResourceVersion); err != nil {
				return nil, err
			}
		}
		return startWatch(ctx, o)
	}
	return source
}

// checkServerReached fails if the API server is behind version, or cannot be asked.
func checkServerReached(ctx context.Context, source *cache.ListWatch, version string) error {
	// A list without a version is as recent as etcd, whatever the API server has cached.
	list, err := source.ListWithContextFunc(ctx, metav1.ListOptions{Limit: 1})
	if err != nil {
		return err
	}
	current, err := meta.ListAccessor(list)
	if err != nil {
		return fmt.Errorf("reading the version of a list: %w", err)
	}
	// Versions that are not numbers have no order, and are left to the API server.
	if order, err := resourceversion.CompareResourceVersion(current.GetResourceVersion(), version); err == nil && order < 0 {
		return apierrors.NewResourceExpired(fmt.Sprintf("the API server has gone back from version %s to %s", version, current.GetResourceVersion()))
	}
	return nil
}

// waitForSync returns true once the informer has synced, or false if ctx ends first.
func waitForSync(ctx context.Context, informer cache.SharedIndexInformer) bool {
	select {
	case <-ctx.Done():
		return false
	case <-informer.HasSyncedChecker().Done():
		return true
	}
}

// trimPodMetadata drops the metadata that no check reads.
func trimPodMetadata(object any) (any, error) {
	if pod, ok := object.(*metav1.PartialObjectMetadata); ok {
		pod.ManagedFields = nil
		pod.Annotations = nil
		pod.Labels = map[string]string{v1alpha1.LabelRevision: pod.Labels[v1alpha1.LabelRevision]}
	}
	return object, nil
}

// deletedObject unwraps the tombstone that an informer passes for a deletion found by a relist.
func deletedObject(object any) any {
	if tombstone, ok := object.(cache.DeletedFinalStateUnknown); ok {
		return tombstone.Obj
	}
	return object
}

func getCached[T runtime.Object](informer cache.SharedIndexInformer, namespace, name string) (T, bool) {
	object, found, err := informer.GetStore().GetByKey(namespace + "/" + name)
	typed, ok := object.(T)
	return typed, err == nil && found && ok
}

func listCached[T runtime.Object](informer cache.SharedIndexInformer) []T {
	return ofType[T](informer.GetStore().List())
}

func ofType[T any](objects []any) []T {
	out := make([]T, 0, len(objects))
	for _, object := range objects {
		if typed, ok := object.(T); ok {
			out = append(out, typed)
		}
	}
	return out
}
