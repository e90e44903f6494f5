package children

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

// A token names the UID of its ServiceAccount, so recreating the account revokes it. The kubelet
// does not notice, and a restarted container gets the same token. Only a new pod gets a new one.

// tokenRenewal is the age by which the kubelet has replaced a token anyway: 80% of its hour, and a
// sync of the pod.
const tokenRenewal = 50 * time.Minute

// AccountOf returns the ServiceAccount of pod, or nil if it does not exist.
func AccountOf(ctx context.Context, from client.Reader, pod *corev1.Pod) (*corev1.ServiceAccount, error) {
	return Get(ctx, from, client.ObjectKey{Namespace: pod.Namespace, Name: pod.Spec.ServiceAccountName}, &corev1.ServiceAccount{})
}

// TokenRevoked reports whether pod may hold tokens of an earlier account of the same name. A pod is
// admitted only while its account exists, so a younger account was recreated.
func TokenRevoked(pod *corev1.Pod, account *corev1.ServiceAccount, now time.Time) bool {
	return account != nil &&
		pod.CreationTimestamp.Before(&account.CreationTimestamp) && now.Sub(account.CreationTimestamp.Time) < tokenRenewal
}

// ReplaceRevoked deletes pods with revoked tokens, so that their controller creates them again.
func ReplaceRevoked(ctx context.Context, c client.Client, recorder events.EventRecorder, owner client.Object, pods []corev1.Pod) error {
	for _, pod := range pods {
		if pod.DeletionTimestamp != nil {
			continue
		}
		err := c.Delete(ctx, pod.DeepCopy(), client.Preconditions{UID: &pod.UID})
		if err == nil {
			recorder.Eventf(owner, &pod, corev1.EventTypeWarning, v1alpha1.ReasonServiceAccountRecreated, "Replacing",
				"Deleted pod %s: ServiceAccount %s was recreated, which revoked its tokens", pod.Name, pod.Spec.ServiceAccountName)
		} else if !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
			return fmt.Errorf("deleting pod %s, whose tokens are revoked: %w", pod.Name, err)
		}
	}
	return nil
}

// WatchAccounts treats an event of a ServiceAccount as one of each pod that runs as it.
func WatchAccounts(cache client.Reader, ownerOf handler.MapFunc) handler.EventHandler {
	return handler.EnqueueRequestsFromMapFunc(func(ctx context.Context, account client.Object) (requests []reconcile.Request) {
		var pods corev1.PodList
		err := cache.List(ctx, &pods, client.InNamespace(account.GetNamespace()), client.MatchingFields{IndexAccount: account.GetName()},
			client.DisableReadYourWritesConsistency, client.UnsafeDisableDeepCopy)
		if err != nil {
			log.FromContext(ctx).Error(err, "Cannot list the pods of a ServiceAccount")
		}
		for i := range pods.Items {
			requests = append(requests, ownerOf(ctx, &pods.Items[i])...)
		}
		return requests
	})
}
