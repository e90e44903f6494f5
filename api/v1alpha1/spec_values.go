package v1alpha1

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/resource"
)

// VolumeSize is the size of the volume of a Local queue: local.size, or
// DefaultVolumeSize where local is absent.
func (q *QueueSpec) VolumeSize() resource.Quantity {
	if q.Local == nil || q.Local.Size.IsZero() {
		return resource.MustParse(DefaultVolumeSize)
	}
	return q.Local.Size
}

// HasVolume says whether the queue is on a volume of the producer.
func (q *QueueSpec) HasVolume() bool { return q.Type == QueueLocal || q.Type == "" }

// IsShared says whether several producers can open the queue.
func (q *QueueSpec) IsShared() bool { return q.Type == QueuePostgreSQL }

// IsSuspended says whether spec.suspend is Enabled. It leaves out spec.suspendDispatch, under
// which the flow still stores jobs.
func (f *WorkPullingFlow) IsSuspended() bool { return f.Spec.Suspend == SwitchEnabled }

// ProducerReplicas is the number of producer pods to keep: producer.replicas, or
// 1 where an object has not been through the API server yet.
func (f *WorkPullingFlow) ProducerReplicas() int32 { return max(f.Spec.Producer.Replicas, 1) }

// HasProducerApp says whether an app runs beside the producer's runtime.
func (f *WorkPullingFlow) HasProducerApp() bool {
	return f.Spec.Producer.Template != nil && len(f.Spec.Producer.Template.Spec.Containers) > 0
}

// TrustsNamespace says whether pods of the flow's namespace may submit without a
// token.
func (f *WorkPullingFlow) TrustsNamespace() bool {
	return f.Spec.Intake.Authentication == IntakeTrustedNamespace
}

// AllowsWorkersOf says whether workers of a ServiceAccount of the flow's namespace
// may bind: any where spec.allowedServiceAccounts is empty.
func (f *WorkPullingFlow) AllowsWorkersOf(account string) bool {
	return len(f.Spec.AllowedServiceAccounts) == 0 || slices.Contains(f.Spec.AllowedServiceAccounts, account)
}

// ServiceAccount is that of the workers: the one of the template, or "default".
func (p *WorkerPool) ServiceAccount() string {
	if name := p.Spec.Template.Spec.ServiceAccountName; name != "" {
		return name
	}
	return "default"
}

// IsPaused says whether rollouts of the pool are held.
func (p *WorkerPool) IsPaused() bool { return p.Spec.Paused == SwitchEnabled }

// JobsMaySubmit says whether spec.jobsMaySubmit is Enabled.
func (p *WorkerPool) JobsMaySubmit() bool { return p.Spec.JobsMaySubmit == SwitchEnabled }

// Window returns how many jobs of each flow a worker may hold, which is enough for all its slots.
func (p *WorkerPool) Window() int32 { return max(p.Spec.FlowControlWindow, p.Spec.Concurrency) }

// HasAutoscaling says whether spec.autoscaling is set.
func (p *WorkerPool) HasAutoscaling() bool { return p.Spec.Autoscaling.MaxReplicas > 0 }

// DesiredReplicas is the number of workers to keep: spec.replicas, or 1 where an
// object has not been through the API server yet.
func (p *WorkerPool) DesiredReplicas() int32 {
	if p.Spec.Replicas == nil {
		return 1
	}
	return *p.Spec.Replicas
}

// WorkerSlots is how many jobs one worker can run at once: concurrency, or
// maxJobsPerWorker if that is lower.
func (p *WorkerPool) WorkerSlots() int32 {
	slots := max(p.Spec.Concurrency, 1)
	if limit := p.Spec.MaxJobsPerWorker; limit > 0 {
		return min(slots, limit)
	}
	return slots
}

// HandlerTimeoutSeconds is how long the app may take for one job.
func (p *WorkerPool) HandlerTimeoutSeconds() int32 {
	switch handler := p.Spec.Handler; {
	case handler.Stream != nil:
		return handler.Stream.TimeoutSeconds
	case handler.Command != nil:
		return handler.Command.TimeoutSeconds
	case handler.HTTP != nil:
		return handler.HTTP.TimeoutSeconds
	}
	return 0
}

const (
	minDerivedDrainSeconds = 120
	// settleSeconds lets a worker report a job that took the whole handler timeout.
	settleSeconds = 10
)

// DrainTimeoutSeconds is drain.timeoutSeconds. If that is absent, it is the handler
// timeout plus 10 s, at least 120 s, and at most what an explicit grace period allows.
func (p *WorkerPool) DrainTimeoutSeconds() int32 {
	if p.Spec.Drain.TimeoutSeconds > 0 {
		return p.Spec.Drain.TimeoutSeconds
	}
	derived := max(p.HandlerTimeoutSeconds()+settleSeconds, minDerivedDrainSeconds)
	if grace := p.Spec.Template.Spec.TerminationGracePeriodSeconds; grace != nil {
		return int32(max(min(int64(derived), *grace-DrainGraceMarginSeconds), 1))
	}
	return derived
}

// QueueID identifies the flow's stored jobs: AnnotationQueueID, or else the flow's
// UID. A Memory queue cannot be adopted and ignores the annotation.
func (f *WorkPullingFlow) QueueID() string {
	if id := f.Annotations[AnnotationQueueID]; id != "" && f.Spec.Queue.Type != QueueMemory {
		return id
	}
	return string(f.UID)
}

// DeletionWaitsForJobs reports whether the flow, once deleted, stays until its queue is empty.
func (f *WorkPullingFlow) DeletionWaitsForJobs() bool {
	return f.Spec.DeletionPolicy != DeletionDiscard && f.Spec.DeletionPolicy != DeletionRetain
}
