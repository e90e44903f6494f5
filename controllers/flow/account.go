package flow

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// observeAccount finds the producer pods whose tokens the API server no longer accepts.
func (r *Reconciler) observeAccount(ctx context.Context, o *observation) error {
	for _, pod := range o.pods {
		account, err := children.AccountOf(ctx, r.Client, &pod)
		switch name := pod.Spec.ServiceAccountName; {
		case err != nil:
			return err
		case account == nil:
			o.accountProblem = flowstate.New(v1alpha1.ReasonServiceAccountNotFound,
				"ServiceAccount "+name+" was deleted, so the producer cannot check new callers", "create it again")
		case children.TokenRevoked(&pod, account, r.Clock.Now()):
			remedy := "wait until its pod is replaced"
			if o.flow.Spec.Queue.Type == v1alpha1.QueueMemory {
				remedy = "wait until its Memory queue is empty or its token is renewed, or delete pod " + pod.Name + " and lose its jobs"
			}
			o.revoked = append(o.revoked, pod)
			o.accountProblem = flowstate.New(v1alpha1.ReasonServiceAccountRecreated,
				"ServiceAccount "+name+" was recreated, so the producer cannot check new callers", remedy)
		}
	}
	return nil
}

// closesForReplacement reports whether an empty Memory queue must stay empty until its pod is
// replaced. A job that arrived after the last report would be lost with the pod.
func (o *observation) closesForReplacement() bool {
	return len(o.revoked) > 0 && o.flow.Spec.Queue.Type == v1alpha1.QueueMemory &&
		o.stats.Connected && flowstats.Loaded(o.stats.Stats) && o.held() == 0
}

// replaceable returns the pods with revoked tokens whose deletion loses no job. The update policy
// does not protect them, because they do not work.
func (o *observation) replaceable(configHash string) []corev1.Pod {
	s := o.stats.Stats
	closed := o.closesForReplacement() && s.GetConfigHash() == configHash && s.GetState() != runtimeconfig.StateRunning
	if o.flow.Spec.Queue.Type == v1alpha1.QueueMemory && !closed {
		return slices.DeleteFunc(slices.Clone(o.revoked), func(pod corev1.Pod) bool { return o.stats.Connected || podhealth.RuntimeStarted(&pod) })
	}
	return o.revoked
}
