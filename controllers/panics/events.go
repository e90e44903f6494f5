package panics

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

// Enqueue maps the events of a channel, which pass no informer. A panic drops the one event.
func Enqueue(f handler.MapFunc) handler.EventHandler {
	return handler.EnqueueRequestsFromMapFunc(func(ctx context.Context, object client.Object) (requests []reconcile.Request) {
		_ = Catch(object, func() { requests = f(ctx, object) })
		return requests
	})
}

// NewInformer returns an informer that survives a panic of its transform, of an index, or of a
// controller's predicates and map functions. The object then skips that step.
func NewInformer(source cache.ListerWatcher, kind runtime.Object, resync time.Duration, indexers cache.Indexers) cache.SharedIndexInformer {
	return informer{cache.NewSharedIndexInformer(source, kind, resync, indexers)}
}

type informer struct{ cache.SharedIndexInformer }

func (i informer) SetTransform(transform cache.TransformFunc) error {
	if transform == nil {
		return i.SharedIndexInformer.SetTransform(nil)
	}
	return i.SharedIndexInformer.SetTransform(func(object any) (_ any, err error) {
		_ = Catch(object, func() { object, err = transform(object) })
		return object, err
	})
}

func (i informer) AddIndexers(indexers cache.Indexers) error {
	guarded := cache.Indexers{}
	for name, index := range indexers {
		guarded[name] = func(object any) (keys []string, err error) {
			_ = Catch(object, func() { keys, err = index(object) })
			return keys, err
		}
	}
	return i.SharedIndexInformer.AddIndexers(guarded)
}

func (i informer) AddEventHandlerWithOptions(h cache.ResourceEventHandler, options cache.HandlerOptions) (cache.ResourceEventHandlerRegistration, error) {
	return i.SharedIndexInformer.AddEventHandlerWithOptions(cache.ResourceEventHandlerDetailedFuncs{
		AddFunc:    func(object any, initial bool) { _ = Catch(object, func() { h.OnAdd(object, initial) }) },
		UpdateFunc: func(old, object any) { _ = Catch(object, func() { h.OnUpdate(old, object) }) },
		DeleteFunc: func(object any) { _ = Catch(object, func() { h.OnDelete(object) }) },
	}, options)
}
