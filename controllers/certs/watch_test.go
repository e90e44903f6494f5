package certs

import (
	"context"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

func TestAChangedEntryConcernsItsOwnerAlone(t *testing.T) {
	secret := func(data map[string][]byte) *corev1.Secret {
		return &corev1.Secret{Namespace: "shop", Name: "workpulling-tls", Data: data}
	}
	text := func(s string) []byte { return []byte(s) }
	two := map[string][]byte{"a-worker.crt": text("1"), "a-worker.key": text("1"), "b-worker.crt": text("1"), "c-producer.crt": text("1")}
	everybody := []string{"a", "b"}
	handler := Watch("-worker", func(context.Context, client.Object) (all []reconcile.Request) {
		for _, name := range everybody {
			all = append(all, reconcile.Request{Namespace: "shop", Name: name})
		}
		return all
	})
	updates := map[string]struct {
		after map[string][]byte
		want  []string
	}{
		"nothing":       {after: two},
		"another entry": {after: map[string][]byte{"a-worker.crt": text("1"), "a-worker.key": text("1"), "b-worker.crt": text("1"), "c-producer.crt": text("2")}},
		"one entry":     {after: map[string][]byte{"a-worker.crt": text("2"), "a-worker.key": text("2"), "b-worker.crt": text("1"), "c-producer.crt": text("1")}, want: []string{"a"}},
		"one more":      {after: map[string][]byte{"a-worker.crt": text("1"), "a-worker.key": text("1"), "b-worker.crt": text("1"), "c-producer.crt": text("1"), "d-worker.next-key": text("1")}, want: []string{"d"}},
		"one less":      {after: map[string][]byte{"a-worker.crt": text("1"), "a-worker.key": text("1"), "c-producer.crt": text("1")}, want: []string{"b"}},
		"damaged":       {after: nil, want: everybody},
	}
	for name, tc := range updates {
		t.Run(name, func(t *testing.T) {
			queue := workqueue.NewTypedRateLimitingQueue(workqueue.NewTypedItemFastSlowRateLimiter[reconcile.Request](time.Second, time.Second, 1))
			defer queue.ShutDown()
			handler.Update(t.Context(), event.UpdateEvent{ObjectOld: secret(two), ObjectNew: secret(tc.after)}, queue)
			if diff := cmp.Diff(tc.want, names(queue)); diff != "" {
				t.Errorf("reconciled (-want +got):\n%s", diff)
			}
		})
	}
	t.Run("it comes and goes", func(t *testing.T) {
		queue := workqueue.NewTypedRateLimitingQueue(workqueue.NewTypedItemFastSlowRateLimiter[reconcile.Request](time.Second, time.Second, 1))
		defer queue.ShutDown()
		handler.Create(t.Context(), event.CreateEvent{Object: secret(two)}, queue)
		if diff := cmp.Diff(everybody, names(queue)); diff != "" {
			t.Errorf("reconciled when it came (-want +got):\n%s", diff)
		}
		handler.Delete(t.Context(), event.DeleteEvent{Object: secret(two)}, queue)
		if diff := cmp.Diff(everybody, names(queue)); diff != "" {
			t.Errorf("reconciled when it went (-want +got):\n%s", diff)
		}
	})
}

// names empties a queue.
func names(queue workqueue.TypedRateLimitingInterface[reconcile.Request]) (list []string) {
	for queue.Len() > 0 {
		request, _ := queue.Get()
		list = append(list, request.Name)
		queue.Done(request)
	}
	return list
}
