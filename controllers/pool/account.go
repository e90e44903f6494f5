package pool

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
)

// accountCheck is the result of looking for other pods under a ServiceAccount.
type accountCheck struct {
	at        time.Time
	condition conditions.Condition
}

// accountDedicated returns the condition ServiceAccountDedicated, or the zero Condition after a
// failure. The cache holds only our pods, so the API server is asked, at most every resyncPeriod.
func (r *Reconciler) accountDedicated(ctx context.Context, o *observation) conditions.Condition {
	key := types.NamespacedName{Namespace: o.pool.Namespace, Name: o.effectivePool().ServiceAccount()}
	m := r.states
	expired := func(_ types.NamespacedName, check accountCheck) bool { return o.now.Sub(check.at) >= resyncPeriod }
	m.mu.Lock()
	check := m.accounts[key]
	m.mu.Unlock()
	if !expired(key, check) {
		return check.condition
	}
	check = accountCheck{at: o.now, condition: r.checkAccount(ctx, key.Namespace, key.Name)}
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.accounts, expired)
	m.accounts[key] = check
	return check.condition
}

func (r *Reconciler) checkAccount(ctx context.Context, namespace, account string) conditions.Condition {
	var pods metav1.PartialObjectMetadataList
	pods.SetGroupVersionKind(corev1.SchemeGroupVersion.WithKind("PodList"))
	err := r.Live.List(ctx, &pods, &client.ListOptions{
		Namespace: namespace,
		FieldSelector: fields.AndSelectors(fields.OneTermEqualSelector("spec.serviceAccountName", account),
			fields.OneTermNotEqualSelector("status.phase", string(corev1.PodSucceeded)),
			fields.OneTermNotEqualSelector("status.phase", string(corev1.PodFailed))),
		// Version 0 is served from the API server's own cache.
		Raw: &metav1.ListOptions{ResourceVersion: "0", LabelSelector: "!" + v1alpha1.LabelRole},
	})
	if err != nil {
		log.FromContext(ctx).Info("Cannot list the pods of the pool's ServiceAccount", "error", err.Error())
		return conditions.Condition{}
	}
	names := make([]string, len(pods.Items))
	for i := range pods.Items {
		names[i] = pods.Items[i].Name
	}
	return dedicatedCondition(account, names)
}

func dedicatedCondition(account string, otherPods []string) conditions.Condition {
	const kind = v1alpha1.ConditionServiceAccountDedicated
	if len(otherPods) == 0 {
		return conditions.True(kind, v1alpha1.ReasonOnlyWorkers, "")
	}
	return conditions.False(kind, v1alpha1.ReasonServiceAccountShared, fmt.Sprintf(
		"other pods, such as %s, also run as ServiceAccount %q; they can now write a Lease only if their Role has the verb update, "+
			"and not with patch alone; set spec.template.spec.serviceAccountName to an account of the pool's own", slices.Min(otherPods), account))
}
