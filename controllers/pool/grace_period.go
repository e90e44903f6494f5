package pool

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/controllers/internal/prestophook"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

// drainCoversJobs names the setting or the pods that end a drain before a job's time is up.
func (o *observation) drainCoversJobs() conditions.Condition {
	const kind = v1alpha1.ConditionDrainCoversJobs
	pool := o.pool
	drain := pool.DrainTimeoutSeconds()
	handler := pool.HandlerTimeoutSeconds()
	if drain >= handler {
		if short := o.shortGracePeriods(); short.Found() {
			return conditions.FalseBecause(kind, short)
		}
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

// shortGracePeriods describes the workers whose eviction would end a job sooner than the spec
// promises. The timeouts reach running workers, but a pod's grace period is immutable.
func (o *observation) shortGracePeriods() flowstate.Problem {
	s := o.snapshot
	needed := int64(max(o.pool.HandlerTimeoutSeconds(), o.pool.Spec.Drain.TimeoutSeconds))
	short := filter(s.Workers, func(w Worker) bool {
		takesOrHasJobs := w.live() || w.leaving() && !w.knownIdle()
		return takesOrHasJobs && w.pod != nil && w.pod.Spec.TerminationGracePeriodSeconds != nil && evictionDrainSeconds(w.pod) < needed
	})
	if len(short) == 0 {
		return flowstate.Problem{}
	}
	worst := slices.MinFunc(short, func(a, b Worker) int { return cmp.Compare(evictionDrainSeconds(a.pod), evictionDrainSeconds(b.pod)) })
	cause := fmt.Sprintf("the pool's timeouts allow a job %d s, but a node drain or an eviction would cut it off after as little as %d s on %s",
		needed, evictionDrainSeconds(worst.pod), flowstate.Count(len(short), "worker", "workers"))
	return flowstate.Warning(v1alpha1.ReasonGracePeriodTooShort, cause, o.gracePeriodRemedy(filter(short, Worker.live)))
}

// gracePeriodRemedy says how to get rid of live workers whose grace period is too short.
func (o *observation) gracePeriodRemedy(short []Worker) string {
	s := o.snapshot
	if i := slices.IndexFunc(short, func(w Worker) bool { return cutAtAdmission(w.pod) }); i >= 0 {
		pod := short[i].pod
		return fmt.Sprintf("the cluster cut the grace period to %d s when it admitted the pods, and would do so again, so lower the handler's timeout "+
			"and any spec.drain.timeoutSeconds to %d s, or move the pool to nodes without that limit",
			*pod.Spec.TerminationGracePeriodSeconds, evictionDrainSeconds(pod))
	}
	remedy := "drain their nodes only after the workers have been replaced"
	if count(short, s.outdated) < len(short) {
		remedy = "a pod keeps the grace period that it was created with, so replace the workers with " + o.rolloutCommand("restart")
	}
	if len(short) > 0 && o.pool.IsPaused() {
		remedy += "; the pool is paused, so first run " + o.rolloutCommand("resume")
	}
	return remedy
}

// evictionDrainSeconds returns how long the jobs of an evicted pod may go on. The app keeps the
// margin, or half of a short grace period, to stop. A generous grace period in the template does
// not help beyond the timeout of the preStop hook.
func evictionDrainSeconds(pod *corev1.Pod) int64 {
	grace := *pod.Spec.TerminationGracePeriodSeconds
	seconds := max(grace-v1alpha1.DrainGraceMarginSeconds, grace/2)
	if hook, found := prestophook.DrainSeconds(pod); found {
		return min(seconds, hook)
	}
	return seconds
}

// cutAtAdmission reports whether a pod has a shorter grace period than the operator asked for,
// which is never less than the hook's timeout plus the margin.
func cutAtAdmission(pod *corev1.Pod) bool {
	hook, found := prestophook.DrainSeconds(pod)
	return found && *pod.Spec.TerminationGracePeriodSeconds < hook+v1alpha1.DrainGraceMarginSeconds
}

// preStopSleepWarning describes a preStop sleep that leaves the app no time to exit, or returns "".
func (o *observation) preStopSleepWarning() string {
	drain := int64(o.pool.DrainTimeoutSeconds())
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
