package pool

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/spechash"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
)

// emptyLimitTime is how long a preemption may leave a pool without any worker. Kept for longer, that
// limit would stop the flow even after the cluster has room again.
const emptyLimitTime = 5 * time.Minute

func occupiesRoom(w Worker) bool { return w.node.name != "" && placed(w) }

// observePreemption limits a pool that has preempted its producer to the pods that fitted beside it.
// Each further pod would preempt the producer again. The status has the limit for the next leader, and
// remembered has it too, because the status is read from a cache.
func (o *observation) observePreemption(remembered *v1alpha1.ProducerPreemption) error {
	s := &o.snapshot
	last := cmp.Or(*remembered, o.pool.Status.Preemption)
	pods := int32(count(s.Workers, occupiesRoom))
	for _, flow := range o.flows {
		preempting := slices.ContainsFunc(flow.producers, s.preempts)
		if !preempting && flow.name != last.Flow {
			continue
		}
		hash, err := o.specHash(flow)
		if err != nil {
			return err
		}
		if preempting {
			o.preemption = v1alpha1.ProducerPreemption{Flow: flow.name, MaxPods: &pods, SpecHash: hash, Time: metav1.NewTime(o.now).Rfc3339Copy()}
			break
		}
		foundRoom := flow.producerHasNode() && pods > *last.MaxPods
		expired := *last.MaxPods == 0 && o.now.Sub(last.Time.Time) >= emptyLimitTime
		if hash == last.SpecHash && !foundRoom && !expired {
			o.preemption = last
		}
	}
	*remembered = o.preemption
	s.podLimit = o.preemption.MaxPods
	s.atPodLimit = s.atPodLimit || o.preemptionProblem().Found()
	return nil
}

// preempts reports whether the scheduler is removing pod to make room for one of the workers.
func (s Snapshot) preempts(pod corev1.Pod) bool {
	return podhealth.Preempted(&pod) && slices.ContainsFunc(s.Workers, func(w Worker) bool {
		return w.node.name == "" && w.pod.Status.NominatedNodeName == pod.Spec.NodeName
	})
}

// specHash identifies the specs of the pool and a flow, without the replicas that an autoscaler writes.
func (o *observation) specHash(flow observedFlow) (string, error) {
	specs := struct {
		Pool v1alpha1.WorkerPoolSpec
		Flow metav1.ObjectMeta
	}{Pool: o.pool.Spec}
	if o.autoscaled() {
		specs.Pool.Replicas = nil
	}
	if flow.flow != nil {
		specs.Flow = metav1.ObjectMeta{UID: flow.flow.UID, Generation: flow.flow.Generation}
	}
	return spechash.Of(specs)
}

// withinPodLimit returns how many of n new pods podLimit allows. Pods that leave still hold their room.
func (s Snapshot) withinPodLimit(n int) int {
	if s.podLimit == nil {
		return n
	}
	pods := count(s.Workers, func(w Worker) bool { return w.live() || occupiesRoom(w) })
	return max(min(n, int(*s.podLimit)-pods), 0)
}

// preemptionProblem describes a pool that podLimit keeps from creating a worker, or is zero.
func (o *observation) preemptionProblem() flowstate.Problem {
	if o.snapshot.withinPodLimit(1) > 0 || !o.snapshot.needsWorkers() {
		return flowstate.Problem{}
	}
	return flowstate.New(v1alpha1.ReasonProducerPreempted,
		fmt.Sprintf("a worker has preempted the producer of flow %q, so the pool is limited to %s until its spec or the flow's changes",
			o.preemption.Flow, flowstate.Count(int(*o.preemption.MaxPods), "pod", "pods")),
		"set the flow's spec.producer.template.spec.priorityClassName to the workers' class")
}
