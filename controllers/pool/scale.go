package pool

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
)

// scaleAction is a change of replicas that the operator makes.
type scaleAction string

const (
	// stay leaves replicas as they are.
	stay scaleAction = ""
	// wake sets replicas from 0 to 1.
	wake scaleAction = "Wake"
	// sleep sets replicas from 1 to 0.
	sleep scaleAction = "Sleep"
	// resize sets replicas to scalePlan.To, which is at least 1.
	resize scaleAction = "Resize"
)

// scaleRetry is how soon to repeat a check that has prevented scaling.
const scaleRetry = 10 * time.Second

// scaleView is all that the operator's choice of replicas depends on.
type scaleView struct {
	// Enabled means that spec.scaleToZero or spec.autoscaling is set.
	Enabled  bool
	Replicas int
	IdleFor  time.Duration
	// Demand is nil without spec.autoscaling, and while a HorizontalPodAutoscaler targets the pool.
	Demand *demandView
	// Autoscalers are the HorizontalPodAutoscalers that target the pool.
	Autoscalers []string
	Flows       []flowLoad
	// Outranked says that pools of a higher preference have room for all jobs, and TakesOver that this
	// pool asks for jobs that another one holds. PeerReady says that another pool has a ready worker.
	Outranked, TakesOver, PeerReady bool
	// UnbufferedFlows names the flows that take a job only while a worker has room for it.
	UnbufferedFlows []string
	// WakeBlocker is why the pool might never wake from zero. WakeBlockerUnknown is why that could not
	// be checked.
	WakeBlocker, WakeBlockerUnknown string
	// AwakeFor is for how long this process has seen replicas above 0, and within the operator's range.
	AwakeFor time.Duration
	// Queried means that Workers includes their answers, and ScaledObject has been looked up.
	Queried bool
	Workers []Worker
	// ScaledObject names one that targets the pool. ScaledObjectUnknown is why the lookup failed.
	ScaledObject, ScaledObjectUnknown string
	// PausedBy is the pause of KEDA that holds the pool at zero, if any.
	PausedBy string
}

// flowLoad is the work that one flow has for the pool.
type flowLoad struct {
	Name string
	// Unknown is why the counts are unavailable. If it is set, the fields below are zero.
	Unknown string
	// UnknownDepth is why more jobs may wait at the broker of one of its sources.
	UnknownDepth string
	// Suspended says that its jobs go to no worker.
	Suspended bool
	// Waiting counts the jobs that a worker could start now or shortly.
	Waiting  int64
	InFlight int64
	// IdleFor is for how long it has had no job for a worker.
	IdleFor time.Duration
}

// scalePlan is a scaling decision and its condition.
type scalePlan struct {
	Action scaleAction
	// To is the new value of replicas.
	To int
	// NeedsQuery asks the caller to query the workers and KEDA, and to plan again.
	NeedsQuery bool
	// Condition is ScalingActive, or zero if the operator does not control replicas.
	Condition conditions.Condition
	// Why is shown in the Event.
	Why string
	// RequeueAfter is when time alone may change the decision; 0 means never.
	RequeueAfter time.Duration
}

// planScale decides on replicas. It is pure. Missing information leaves replicas unchanged.
func planScale(v scaleView) scalePlan {
	if v.Demand == nil {
		return v.planAction()
	}
	target := v.Demand.Target
	if target.Active {
		v.IdleFor = 0 // the planner has chosen the delay
	}
	plan := v.planAction()
	if target.Active && (plan.Action == resize || plan.Action == sleep) {
		plan.Why = fmt.Sprintf("it was %d; %s", v.Replicas, target.Explanation)
	}
	if size := plan.Condition; target.Problem.Found() && size.Status == metav1.ConditionTrue {
		plan.Condition = conditions.TrueWith(size.Type, target.Problem)
		plan.Condition.Message += "; " + size.Message
	}
	return plan
}

func (v scaleView) planAction() scalePlan {
	switch {
	case !v.Enabled:
		return scalePlan{}
	case v.asleep():
		return v.planWake()
	case len(v.Autoscalers) > 0:
		return scalePlan{}
	case !v.mayScaleToZero() && v.Demand != nil:
		return v.planResize()
	case v.Replicas > 1:
		return keepReplicas(v1alpha1.ReasonMoreThanOneWorker, fmt.Sprintf(
			"replicas is %d and no autoscaler brings it down; spec.scaleToZero does no more than the step between 1 and 0: scale the pool to 1, or add an autoscaler", v.Replicas))
	case v.WakeBlocker != "":
		return keepReplicas(v1alpha1.ReasonCannotWake, v.WakeBlocker).withRequeue(submitAllowedTTL)
	case v.unknownFlows() != "":
		return keepReplicas(v1alpha1.ReasonMetricsUnknown, "the last worker stays: "+v.unknownFlows()) // the next report triggers a reconcile
	case v.WakeBlockerUnknown != "":
		return keepReplicas(v1alpha1.ReasonMetricsUnknown, "the last worker stays: "+v.WakeBlockerUnknown).withRequeue(scaleRetry)
	}
	return v.planSleep()
}

// asleep reports whether only a waiting job may bring the first worker. A last worker that is
// evicted while it drains is replaced before its jobs wait.
func (v scaleView) asleep() bool {
	d := v.Demand
	wanted := d != nil && (d.Min > 0 || d.Current > 0 && slices.ContainsFunc(v.Workers, Worker.losesJobs))
	return v.Replicas == 0 && !wanted
}

// mayScaleToZero reports whether the operator may scale the pool from 1 to 0 next.
func (v scaleView) mayScaleToZero() bool {
	operatorScales := v.Enabled && len(v.Autoscalers) == 0
	noDemand := v.Demand == nil || v.Demand.Replicas == 0
	return operatorScales && v.Replicas == 1 && noDemand
}

func keepReplicas(reason, message string) scalePlan {
	return scalePlan{Condition: conditions.False(v1alpha1.ConditionScalingActive, reason, message)}
}

func (p scalePlan) withRequeue(after time.Duration) scalePlan {
	p.RequeueAfter = after
	return p
}

// planWake scales from 0 to 1 if a job waits. Jobs in flight already have a worker.
func (v scaleView) planWake() scalePlan {
	if v.Outranked && len(v.UnbufferedFlows) == 0 {
		return scalePlan{Condition: conditions.True(v1alpha1.ConditionScalingActive, v1alpha1.ReasonAsleep,
			"the first job that pools of a higher preference have no room for wakes the pool")}
	}
	if v.TakesOver && v.PausedBy == "" {
		return scalePlan{Action: wake, To: 1, Why: "it takes work over from another pool"}
	}
	var asleep []string
	for _, f := range v.Flows {
		switch {
		case f.Unknown != "":
			// A flow without a usable report wakes nothing. It is named below.
		case f.Suspended:
			asleep = append(asleep, fmt.Sprintf("flow %q is suspended and wakes nothing", f.Name))
		case f.Waiting > 0 && v.PausedBy != "":
			return keepReplicas(v1alpha1.ReasonScaledObjectPaused, fmt.Sprintf("jobs of flow %q wait, but %s", f.Name, v.PausedBy)).withRequeue(scaleRetry)
		case f.Waiting > 0:
			return scalePlan{Action: wake, To: 1, Why: fmt.Sprintf("jobs of flow %q wait", f.Name)}
		}
	}
	if len(v.UnbufferedFlows) > 0 {
		return keepReplicas(v1alpha1.ReasonCannotWake, fmt.Sprintf("the pool has no workers, and flow %q takes jobs only while a worker has room for them, "+
			"so none could wake the pool; set replicas to 1, or raise the flow's spec.backlog", v.UnbufferedFlows[0]))
	}
	if unknown := v.unknownFlows(); unknown != "" {
		return keepReplicas(v1alpha1.ReasonMetricsUnknown, "the pool has no workers, and whether jobs wait is not known: "+unknown)
	}
	text := append([]string{"the first job that waits wakes the pool"}, asleep...)
	return scalePlan{Condition: conditions.True(v1alpha1.ConditionScalingActive, v1alpha1.ReasonAsleep, strings.Join(text, "; "))}
}

// planSleep scales from 1 to 0 once both the producers and the workers report no work.
func (v scaleView) planSleep() scalePlan {
	keep := scalePlan{Condition: conditions.True(v1alpha1.ConditionScalingActive, v1alpha1.ReasonSleepsWhenIdle, v.sleepsWhenIdle())}
	idle := v.AwakeFor
	flows := v.Flows
	if v.Demand != nil {
		// The demand has been 0 for IdleFor, so any jobs of the flows are not for this worker.
		keep.Condition = v.Demand.active(v.Replicas)
		flows = nil
	}
	for _, f := range flows {
		if f.Waiting > 0 || f.InFlight > 0 {
			return keep // a report triggers a reconcile when the flow is idle
		}
		idle = min(idle, f.IdleFor)
	}
	switch {
	case idle < v.IdleFor:
		return keep.withRequeue(v.IdleFor - idle)
	case !v.Queried:
		keep.NeedsQuery = true
		return keep
	case v.ScaledObject != "":
		keep.Condition.Reason = v1alpha1.ReasonLeftToScaledObject
		keep.Condition.Message = fmt.Sprintf("ScaledObject %s takes the last worker away", v.ScaledObject)
		return keep
	case v.ScaledObjectUnknown != "":
		return keepReplicas(v1alpha1.ReasonMetricsUnknown, "the last worker stays: "+v.ScaledObjectUnknown).withRequeue(scaleRetry)
	case v.Outranked && v.PeerReady:
		// Jobs go to all workers in turn, so this one might never be idle for long. It drains.
		return scalePlan{Action: sleep, Why: "pools of a higher preference have room for all jobs"}
	}
	return v.sleepIfWorkersIdle(keep)
}

// sleepIfWorkersIdle scales to 0 if the workers confirm that they have been idle for IdleFor.
func (v scaleView) sleepIfWorkersIdle(keep scalePlan) scalePlan {
	idle := v.IdleFor
	answers := 0
	for _, w := range v.Workers {
		switch {
		case w.Terminating || w.Terminal:
			continue
		case w.Draining && v.Demand != nil:
			continue // the demand includes the jobs that it hands back
		case w.Draining:
			return keep.withRequeue(pollInterval) // wait for this drain first
		case !w.Started:
			continue
		case w.Work == nil && w.calls.unreachable():
			answers++ // the producers report no job, and it would finish one that it got meanwhile
			continue
		case w.Work == nil:
			return keepReplicas(v1alpha1.ReasonMetricsUnknown, fmt.Sprintf("the last worker stays: worker %s does not say whether it is idle", w.Name)).withRequeue(scaleRetry)
		case w.Work.InFlight > 0:
			return keep.withRequeue(scaleRetry)
		}
		answers++
		idle = min(idle, w.Work.Idle)
	}
	switch {
	case answers == 0 && v.Demand == nil:
		return keepReplicas(v1alpha1.ReasonMetricsUnknown, "the last worker stays: it has not started, so nobody says that it is idle").withRequeue(scaleRetry)
	case idle < v.IdleFor:
		return keep.withRequeue(v.IdleFor - idle)
	}
	return scalePlan{Action: sleep, Why: fmt.Sprintf("it has been idle for %s", v.IdleFor)}
}

func (v scaleView) sleepsWhenIdle() string {
	texts := []string{fmt.Sprintf("the last worker goes when no job has waited or run for %s", v.IdleFor)}
	for _, f := range v.Flows {
		if f.Suspended && f.Waiting > 0 {
			texts = append(texts, fmt.Sprintf("jobs of flow %q wait, which is suspended", f.Name))
		}
	}
	return strings.Join(texts, "; ")
}

// unknownFlows explains which flows have no usable counts, or returns "".
func (v scaleView) unknownFlows() string {
	var texts []string
	for _, f := range v.Flows {
		if why := cmp.Or(f.Unknown, f.UnknownDepth); why != "" {
			texts = append(texts, why)
		}
	}
	return strings.Join(texts, "; ")
}
