package pool

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

// observeTokens marks the workers whose ServiceAccount was recreated, so that a rollout replaces
// them. Such a worker keeps the bindings that it has, but gets no new one.
func (r *Reconciler) observeTokens(ctx context.Context, o *observation) (err error) {
	accounts := map[string]*corev1.ServiceAccount{}
	for i := range o.snapshot.Workers {
		w := &o.snapshot.Workers[i]
		name := w.pod.Spec.ServiceAccountName
		if _, read := accounts[name]; !read {
			if accounts[name], err = children.AccountOf(ctx, r.Client, w.pod); err != nil {
				return err
			}
		}
		if accounts[name] == nil && name != "" && w.live() {
			o.accountMissing = flowstate.Warning(v1alpha1.ReasonServiceAccountNotFound,
				"ServiceAccount "+name+" was deleted, so no new worker can start", "create it again")
		}
		w.defects.revoked = children.TokenRevoked(w.pod, accounts[name], o.now)
		if w.defects.revoked && w.Unbound {
			w.Ready = false
		}
	}
	return nil
}
