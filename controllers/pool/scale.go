package pool

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/operator/conditions"
)

// scaleMove is a change of replicas that the operator makes.
type scaleMove string

const (
	// stay leaves replicas as they are.
	stay scaleMove = ""
	// wake sets replicas from 0 to 1.
	wake scaleMove = "Wake"
	// sleep sets replicas from 1 to 0.
	sleep scaleMove = "Sleep"
	// resize sets replicas to scalePlan.To, which is at least 1.
	resize scaleMove = "Resize"
)

// scaleRetry is how soon those are asked again who did not say that the last worker may go.
const scaleRetry = 10 * time.Second

// scaleView is all that the operator's choice of replicas depends on.
type scaleView struct {
	// Set says that spec.scaleToZero or spec.autoscaling is there.
	Set      bool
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
	// Strict names the flows that take a job only while a worker has room for it.
	Strict []string
	// Trap is why a pool without workers might never be woken, and TrapUnknown why that is not known. Empty for neither.
	Trap, TrapUnknown string
	// Awake is for how long this process has seen replicas above 0, and within the operator's range.
	Awake time.Duration
	// Asked says that the workers and the API server were asked for what follows.
	Asked   bool
	Workers []Worker
	// ScaledObject is one that targets the pool, and ScaledObjectUnknown why it is not known whether there is one. Empty for neither.
	ScaledObject, ScaledObjectUnknown string
	// PausedBy is the pause of KEDA that holds the pool at zero, if any.
	PausedBy string
}

// flowLoad is the work that one flow has for the pool.
type flowLoad struct {
	Name string
	// Unknown is why its numbers are not known; the numbers say nothing then.
	Unknown string
	// UnknownDepth is why more jobs may wait at the broker of one of its sources.
	UnknownDepth string
	// Suspended says that its jobs go to no worker.
	Suspended bool
	// Waiting counts the jobs that a worker could start now or shortly.
	Waiting  int64
	InFlight int64
	// Quiet is for how long it has had no job for a worker.
	Quiet time.Duration
}

// scalePlan is what to do, and what to say of it.
type scalePlan struct {
	Move scaleMove
	// To is the value of replicas after the move.
	To int
	// Ask says that the rest depends on who has not been asked yet.
	Ask bool
	// Condition is ScalingActive; it has no type where it is not for this plan to say.
	Condition conditions.Condition
	// Why is for people.
	Why string
	// Again is when to look again without anything that tells of a change. 0 is never.
	Again time.Duration
}

// planScale decides on replicas. It is pure. Whatever is not known holds what there is.
func planScale(v scaleView) scalePlan {
	if v.Demand == nil {
		return v.planMove()
	}
	target := v.Demand.Target
	if target.Active {
		v.IdleFor = 0 // the planner has chosen the delay
	}
	plan := v.planMove()
	if target.Active && (plan.Move == resize || plan.Move == sleep) {
		plan.Why = fmt.Sprintf("it was %d; %s", v.Replicas, target.Explanation)
	}
	if size := plan.Condition; target.Problem.Found() && size.Status == metav1.ConditionTrue {
		plan.Condition = conditions.TrueWith(size.Type, target.Problem)
		plan.Condition.Message += "; " + size.Message
	}
	return plan
}

func (v scaleView) planMove() scalePlan {
	switch {
	case !v.Set:
		return scalePlan{}
	case v.asleep():
		return v.planWake()
	case len(v.Autoscalers) > 0:
		return scalePlan{}
	case !v.lastWorkerMayGo() && v.Demand != nil:
		return v.planResize()
	case v.Replicas > 1:
		return hold(v1alpha1.ReasonMoreThanOneWorker, fmt.Sprintf(
			"replicas is %d and no autoscaler brings it down; spec.scaleToZero does no more than the step between 1 and 0: scale the pool to 1, or add an autoscaler", v.Replicas))
	case v.Trap != "":
		return hold(v1alpha1.ReasonCannotWake, v.Trap).again(trapHolds)
	case v.unknownFlows() != "":
		return hold(v1alpha1.ReasonMetricsUnknown, "the last worker stays: "+v.unknownFlows()) // the report that ends it is told
	case v.TrapUnknown != "":
		return hold(v1alpha1.ReasonMetricsUnknown, "the last worker stays: "+v.TrapUnknown).again(scaleRetry)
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

// lastWorkerMayGo reports whether the step from 1 to 0 is the next one, and the operator's.
func (v scaleView) lastWorkerMayGo() bool {
	return v.Set && v.Replicas == 1 && len(v.Autoscalers) == 0 && (v.Demand == nil || v.Demand.Replicas == 0)
}

func hold(reason, message string) scalePlan {
	return scalePlan{Condition: conditions.False(v1alpha1.ConditionScalingActive, reason, message)}
}

func (p scalePlan) again(after time.Duration) scalePlan {
	p.Again = after
	return p
}

// planWake wakes the pool for a job that waits. One that is in flight is with somebody else.
func (v scaleView) planWake() scalePlan {
	if v.Outranked && len(v.Strict) == 0 {
		return scalePlan{Condition: conditions.True(v1alpha1.ConditionScalingActive, v1alpha1.ReasonAsleep,
			"the first job that pools of a higher preference have no room for wakes the pool")}
	}
	if v.TakesOver && v.PausedBy == "" {
		return scalePlan{Move: wake, To: 1, Why: "it takes work over from another pool"}
	}
	var asleep []string
	for _, f := range v.Flows {
		switch {
		case f.Unknown != "":
		case f.Suspended:
			asleep = append(asleep, fmt.Sprintf("flow %q is suspended and wakes nothing", f.Name))
		case f.Waiting > 0 && v.PausedBy != "":
			return hold(v1alpha1.ReasonScaledObjectPaused, fmt.Sprintf("jobs of flow %q wait, but %s", f.Name, v.PausedBy)).again(scaleRetry)
		case f.Waiting > 0:
			return scalePlan{Move: wake, To: 1, Why: fmt.Sprintf("jobs of flow %q wait", f.Name)}
		}
	}
	if len(v.Strict) > 0 {
		return hold(v1alpha1.ReasonCannotWake, fmt.Sprintf("the pool has no workers, and flow %q takes jobs only while a worker has room for them, "+
			"so none could wake the pool; set replicas to 1, or raise the flow's spec.backlog", v.Strict[0]))
	}
	if unknown := v.unknownFlows(); unknown != "" {
		return hold(v1alpha1.ReasonMetricsUnknown, "the pool has no workers, and whether jobs wait is not known: "+unknown)
	}
	text := append([]string{"the first job that waits wakes the pool"}, asleep...)
	return scalePlan{Condition: conditions.True(v1alpha1.ConditionScalingActive, v1alpha1.ReasonAsleep, strings.Join(text, "; "))}
}

// planSleep lets the last worker go when nothing is there for it, and everybody who has to know says so.
func (v scaleView) planSleep() scalePlan {
	one := scalePlan{Condition: conditions.True(v1alpha1.ConditionScalingActive, v1alpha1.ReasonSleepsWhenIdle, v.sleepsWhenIdle())}
	idle, flows := v.Awake, v.Flows
	if v.Demand != nil {
		// The demand has been 0 for IdleFor, so any jobs of the flows are not for this worker.
		one.Condition, flows = v.Demand.active(v.Replicas), nil
	}
	for _, f := range flows {
		if f.Waiting > 0 || f.InFlight > 0 {
			return one // the end of that is told
		}
		idle = min(idle, f.Quiet)
	}
	switch {
	case idle < v.IdleFor:
		return one.again(v.IdleFor - idle)
	case !v.Asked:
		one.Ask = true
		return one
	case v.ScaledObject != "":
		one.Condition.Reason, one.Condition.Message = v1alpha1.ReasonLeftToScaledObject, fmt.Sprintf("ScaledObject %s takes the last worker away", v.ScaledObject)
		return one
	case v.ScaledObjectUnknown != "":
		return hold(v1alpha1.ReasonMetricsUnknown, "the last worker stays: "+v.ScaledObjectUnknown).again(scaleRetry)
	case v.Outranked && v.PeerReady:
		// Jobs go to all workers in turn, so this one might never be idle for long. It drains.
		return scalePlan{Move: sleep, Why: "pools of a higher preference have room for all jobs"}
	}
	return v.askWorkers(one)
}

// askWorkers takes the word of the workers for it that they have been idle.
func (v scaleView) askWorkers(one scalePlan) scalePlan {
	idle, answers := v.IdleFor, 0
	for _, w := range v.Workers {
		switch {
		case w.Terminating || w.Terminal:
			continue
		case w.Draining && v.Demand != nil:
			continue // the demand includes the jobs that it hands back
		case w.Draining:
			return one.again(pollEvery) // one leaves after the other
		case !w.Started:
			continue
		case w.Work == nil && w.calls.unreachable():
			answers++ // the producers report no job, and it would finish one that it got meanwhile
			continue
		case w.Work == nil:
			return hold(v1alpha1.ReasonMetricsUnknown, fmt.Sprintf("the last worker stays: worker %s does not say whether it is idle", w.Name)).again(scaleRetry)
		case w.Work.InFlight > 0:
			return one.again(scaleRetry)
		}
		answers++
		idle = min(idle, w.Work.Idle)
	}
	switch {
	case answers == 0 && v.Demand == nil:
		return hold(v1alpha1.ReasonMetricsUnknown, "the last worker stays: it has not started, so nobody says that it is idle").again(scaleRetry)
	case idle < v.IdleFor:
		return one.again(v.IdleFor - idle)
	}
	return scalePlan{Move: sleep, Why: fmt.Sprintf("it has been idle for %s", v.IdleFor)}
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

// unknownFlows names the flows whose numbers are not known. Empty is none.
func (v scaleView) unknownFlows() string {
	var texts []string
	for _, f := range v.Flows {
		if why := cmp.Or(f.Unknown, f.UnknownDepth); why != "" {
			texts = append(texts, why)
		}
	}
	return strings.Join(texts, "; ")
}
