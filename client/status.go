package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowreport"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// statusTimeout is short, because a producer that hangs is a case for the diagnosis.
const statusTimeout = 10 * time.Second

// The states of a flow besides those that a producer reports.
const (
	stateUnavailable = "Unavailable"
	stateMissing     = "Missing"
)

// report is the answer of a producer's status route.
type report flowreport.Status

func (r *report) live() *Live {
	live := &Live{
		Session: r.Session, Totals: r.Totals, WaitSeconds: r.WaitSeconds, BacklogFull: r.BacklogFull, BlockedKeys: r.BlockedKeys,
		PendingCallbacks: r.PendingCallbacks, KeepsResults: r.KeepsResults, Workers: r.Workers, Sources: r.Sources, LoweredLimits: r.LoweredLimits,
		Tasks: r.Tasks, Schedules: r.Schedules, LimitedTasks: r.LimitedTasks, DeclaredTasks: r.DeclaredTasks.Names(),
		OwedFailureJobs: r.OwedFailureJobs,
	}
	for _, task := range r.DeclaredTasks.All() {
		if task.Parameters == nil {
			continue
		}
		if live.Parameters == nil {
			live.Parameters = map[string]*protocol.Parameters{}
		}
		live.Parameters[task.Name] = task.Parameters
	}
	return live
}

// Flows returns the status of every flow by name, and of each missing flow that a pool names. In a
// cluster it asks only the API server, so the statuses have no Live.
func (c *Client) Flows(ctx context.Context) ([]Status, error) {
	all, err := c.backend.objects(ctx)
	if err != nil {
		return nil, err
	}
	names := all.flowNames()
	for i := range all.Pools {
		names = append(names, all.Pools[i].Spec.Flows...)
	}
	slices.Sort(names)
	statuses := []Status{}
	for _, name := range slices.Compact(names) {
		statuses = append(statuses, c.Flow(name).status(ctx, all, c.Standalone()))
	}
	return statuses, ctx.Err()
}

// Status returns the flow's status, also if no producer answers. If the flow does not exist, it
// returns a status with a diagnosis along with ErrNotFound.
func (f *Flow) Status(ctx context.Context) (Status, error) {
	all, err := f.client.backend.objects(ctx)
	if err != nil {
		return Status{}, err
	}
	status := f.status(ctx, all, true)
	if status.State == stateMissing {
		return status, errorf(ErrNotFound, "%s; %s", status.Diagnosis.Cause, status.Diagnosis.Remedy)
	}
	if status.Live == nil {
		return status, ctx.Err()
	}
	return status, nil
}

func (f *Flow) status(ctx context.Context, all objects, live bool) Status {
	o := all.observe(f.client.namespace, f.name)
	if live && o.flow != nil {
		r, err := f.report(ctx)
		if o.liveError, _ = errors.AsType[*Error](err); err == nil {
			r.Problems = f.explainFailingKey(ctx, r.Problems)
			o.report = &r
		}
	}
	status := o.status()
	status.Time = f.client.clock.Now()
	return status
}

func (all objects) flowNames() []string {
	names := make([]string, len(all.Flows))
	for i := range all.Flows {
		names[i] = all.Flows[i].Name
	}
	return names
}

// observation is all that a status is made from. Its methods are pure.
type observation struct {
	// namespace is empty for a standalone run.
	namespace, name string
	// flow is nil if it does not exist. others are the names of the flows that do.
	flow    *v1alpha1.WorkPullingFlow
	others  []string
	pools   []*v1alpha1.WorkerPool
	sources []*v1alpha1.JobSource
	// report is nil unless a producer has answered.
	report    *report
	liveError *Error
}

func (all objects) observe(namespace, name string) observation {
	o := observation{namespace: namespace, name: name, others: all.flowNames()}
	if i := slices.Index(o.others, name); i >= 0 {
		o.flow = &all.Flows[i]
	}
	for i := range all.Pools {
		if slices.Contains(all.Pools[i].Spec.Flows, name) {
			o.pools = append(o.pools, &all.Pools[i])
		}
	}
	for i := range all.Sources {
		if all.Sources[i].Spec.Flow == name {
			o.sources = append(o.sources, &all.Sources[i])
		}
	}
	return o
}

func (o observation) status() Status {
	status := Status{
		Name: o.name, Namespace: o.namespace, State: o.state(), Counts: o.counts(),
		Pools: []Pool{}, LiveError: o.liveError,
	}
	if e := o.liveError; e != nil && e.cause != "" { // its advice is to look at the status
		withoutAdvice := *e
		withoutAdvice.Message = e.cause
		status.LiveError = &withoutAdvice
	}
	status.Diagnosis, status.OtherProblems = o.diagnose()
	if o.flow != nil {
		status.Queue = string(o.flow.Spec.Queue.Type)
		if loss := o.flow.Status.LastLoss; loss != nil {
			status.LastLoss = fmt.Sprintf("%s (accepted with spec.recoverNonce %d)", loss.Message, loss.RecoverNonce)
		}
	}
	if o.report != nil {
		status.Live = o.report.live()
	}
	for _, pool := range o.pools {
		status.Pools = append(status.Pools, o.poolStatus(pool))
	}
	return status
}

func (o observation) poolStatus(pool *v1alpha1.WorkerPool) Pool {
	status := Pool{
		Name: pool.Name, Desired: pool.DesiredReplicas(), Replicas: ptr.Deref(pool.Status.Replicas, 0),
		Ready: ptr.Deref(pool.Status.Ready, 0), Draining: ptr.Deref(pool.Status.Draining, 0),
		Problem: condition(pool.Status.Conditions, v1alpha1.ConditionReady, metav1.ConditionFalse).Message,
	}
	if spec := pool.Spec.Autoscaling; o.namespace != "" { // a standalone run ignores the field
		status.Autoscaling = ReplicaRange{MinReplicas: ptr.Deref(spec.MinReplicas, 0), MaxReplicas: spec.MaxReplicas}
	}
	if c := meta.FindStatusCondition(pool.Status.Conditions, v1alpha1.ConditionScalingActive); c != nil && c.Reason != v1alpha1.ReasonNoAutoscaler {
		status.Scaling = c.Message
		for _, p := range pool.Status.Problems { // the diagnosis shows them
			status.Scaling = strings.TrimPrefix(status.Scaling, flowstate.FromAPI(p).Message()+"; ")
		}
	}
	return status
}

// condition returns the condition of a type if it has the status, and otherwise the zero value.
func condition(conditions []metav1.Condition, kind string, status metav1.ConditionStatus) metav1.Condition {
	if c := meta.FindStatusCondition(conditions, kind); c != nil && c.Status == status {
		return *c
	}
	return metav1.Condition{}
}

func (o observation) state() string {
	switch {
	case o.flow == nil:
		return stateMissing
	case o.report != nil:
		return o.report.State
	}
	conditions := o.flow.Status.Conditions
	ready := ptr.Deref(meta.FindStatusCondition(conditions, v1alpha1.ConditionReady), metav1.Condition{})
	switch {
	case ready.Reason == v1alpha1.ReasonSuspended:
		return runtimeconfig.StateSuspended
	case ready.Reason == v1alpha1.ReasonDeleting:
		return runtimeconfig.StateDraining
	case ready.Reason == v1alpha1.ReasonQueueLoading, ready.Reason == v1alpha1.ReasonInsufficientMemory && o.flow.Status.Backlog == nil:
		return runtimeconfig.StateLoading
	case ready.Status == metav1.ConditionFalse && meta.IsStatusConditionTrue(conditions, v1alpha1.ConditionDeliveryFailed):
		return runtimeconfig.StateFailed
	case meta.IsStatusConditionTrue(conditions, v1alpha1.ConditionProducerAvailable):
		return runtimeconfig.StateRunning
	}
	return stateUnavailable
}

func (o observation) counts() *Counts {
	switch {
	case o.report != nil:
		return o.report.Counts
	case o.flow == nil || o.flow.Status.Backlog == nil:
		return nil
	}
	status := o.flow.Status
	// An outdated producer may not tell the phases apart.
	jobs := ptr.Deref(status.Jobs, v1alpha1.JobsStatus{Runnable: status.Backlog, Running: status.InFlight})
	return &Counts{
		Scheduled: ptr.Deref(jobs.Scheduled, 0), Blocked: ptr.Deref(jobs.Blocked, 0), Runnable: ptr.Deref(jobs.Runnable, 0),
		Running: ptr.Deref(jobs.Running, 0), DeadLetters: ptr.Deref(status.DeadLetters, 0),
	}
}
