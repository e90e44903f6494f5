package pool

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/operator/conditions"
)

// drainCoversJobs names the setting that ends a drain before the handler timeout, if there is one.
func drainCoversJobs(pool *v1alpha1.WorkerPool) conditions.Condition {
	const kind = v1alpha1.ConditionDrainCoversJobs
	drain, handler := pool.DrainTimeoutSeconds(), pool.HandlerTimeoutSeconds()
	if drain >= handler {
		var caveat string
		if limit := drainLimit(pool); limit > 0 {
			caveat = fmt.Sprintf("a job that extends its timeout is cut off after a drain of %s; to wait for it, "+
				"set neither spec.drain.timeoutSeconds nor spec.template.spec.terminationGracePeriodSeconds", limit)
		}
		return conditions.True(kind, v1alpha1.ReasonDrainTimeoutSufficient, caveat)
	}
	remedy := "raise or remove spec.template.spec.terminationGracePeriodSeconds"
	if pool.Spec.Drain.TimeoutSeconds > 0 {
		remedy = fmt.Sprintf(`raise spec.drain.timeoutSeconds, or remove it with: kubectl patch -n %s wpool %s --type merge -p '{"spec":{"drain":null}}'`,
			pool.Namespace, pool.Name)
	}
	return conditions.False(kind, v1alpha1.ReasonDrainTimeoutTooShort, fmt.Sprintf(
		"the drain timeout of %d s is shorter than the handler timeout of %d s, so a scale-down or rollout can cut off a job; %s", drain, handler, remedy))
}

// gracePeriodWarning describes the workers that an eviction or manual deletion would kill before they
// have drained, or returns "". Validation rejects a template whose grace period is too short. That
// leaves pods created before drain.timeoutSeconds was raised, pods mutated at admission, and preStop
// hooks that sleep after the drain.
func (o *observation) gracePeriodWarning() string {
	drain := int64(o.pool.DrainTimeoutSeconds())
	short, shortest := 0, int64(0)
	for _, w := range o.snapshot.Workers {
		if !w.live() || w.pod == nil || w.pod.Spec.TerminationGracePeriodSeconds == nil {
			continue
		}
		if grace := *w.pod.Spec.TerminationGracePeriodSeconds; grace < drain+v1alpha1.DrainGraceMarginSeconds {
			if short == 0 || grace < shortest {
				shortest = grace
			}
			short++
		}
	}
	if short > 0 {
		return fmt.Sprintf("%s a grace period of %d s or a little more, and spec.drain.timeoutSeconds is %d: an eviction would end such a worker before "+
			"its jobs; `workpulling rollout restart %s` replaces the workers, unless something else than the pool sets that period",
			flowstate.Count(short, "worker has", "workers have"), shortest, drain, o.pool.Name)
	}
	return o.preStopSleepWarning(drain)
}

// preStopSleepWarning describes a preStop sleep that leaves the app no time to exit, or returns "".
func (o *observation) preStopSleepWarning(drain int64) string {
	spec := &o.pool.Spec.Template.Spec
	grace := drain + v1alpha1.DrainGraceMarginSeconds
	if set := spec.TerminationGracePeriodSeconds; set != nil {
		grace = *set
	}
	for i := range spec.Containers {
		if sleep := preStopSleepSeconds(&spec.Containers[i]); sleep > 0 && drain+sleep >= grace {
			return fmt.Sprintf("the preStop hook of container %s sleeps for %d s after the drain of up to %d s, and the pod is killed after %d s; set "+
				"spec.template.spec.terminationGracePeriodSeconds above their sum", spec.Containers[i].Name, sleep, drain, grace)
		}
	}
	return ""
}

func preStopSleepSeconds(c *corev1.Container) int64 {
	if c.Lifecycle == nil || c.Lifecycle.PreStop == nil || c.Lifecycle.PreStop.Sleep == nil {
		return 0
	}
	return c.Lifecycle.PreStop.Sleep.Seconds
}
