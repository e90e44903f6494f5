package panics

import (
	"context"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"
	cachetesting "k8s.io/client-go/tools/cache/testing"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

func pod(name string) *corev1.Pod { return &corev1.Pod{Name: name} }

func nameOrPanic(object any) string {
	name := object.(*corev1.Pod).Name
	if name == "bad" {
		panic("a bug")
	}
	return name
}

func TestAnInformerSurvivesPanics(t *testing.T) {
	source := cachetesting.NewFakeControllerSource()
	defer source.Shutdown()
	source.Add(pod("bad"))
	source.Add(pod("good"))
	informer := NewInformer(source, &corev1.Pod{}, 0, cache.Indexers{})
	handled := make(chan string, 2)
	registration, err := informer.AddEventHandlerWithOptions(
		cache.ResourceEventHandlerFuncs{AddFunc: func(o any) { handled <- nameOrPanic(o) }}, cache.HandlerOptions{})
	if err := errors.Join(err,
		informer.SetTransform(func(o any) (any, error) { nameOrPanic(o); return o, nil }),
		informer.AddIndexers(cache.Indexers{"name": func(o any) ([]string, error) { return []string{nameOrPanic(o)}, nil }}),
	); err != nil {
		t.Fatal(err)
	}
	go informer.RunWithContext(t.Context())
	cache.WaitForCacheSync(t.Context().Done(), registration.HasSynced)
	if diff := cmp.Diff([]string{<-handled}, informer.GetIndexer().ListIndexFuncValues("name")); diff != "" {
		t.Errorf("-handled +indexed:\n%s", diff)
	}
	if keys := informer.GetStore().ListKeys(); len(keys) != 2 {
		t.Errorf("the cache holds %v, and a missing object would count as deleted", keys)
	}
}

func TestAPanicOfAMapFunctionDropsOneEvent(t *testing.T) {
	queue := workqueue.NewTypedRateLimitingQueue(workqueue.DefaultTypedControllerRateLimiter[reconcile.Request]())
	defer queue.ShutDown()
	h := Enqueue(func(_ context.Context, o client.Object) []reconcile.Request {
		return []reconcile.Request{{Name: nameOrPanic(o)}}
	})
	for _, name := range []string{"bad", "good"} {
		h.Generic(t.Context(), event.GenericEvent{Object: pod(name)}, queue)
	}
	if request, _ := queue.Get(); request.Name != "good" {
		t.Errorf("got %v", request)
	}
}
