// Package features lists the settings that older sidecars ignore, and what each needs of them.
package features

import (
	"slices"
	"strings"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// Capabilities of a sidecar besides protocol.Capabilities.
const (
	limitsKeysAndRetries = "key-limits"
	judgesWorkers        = "worker-health"
	limitsJobs           = "job-limit"
	mapsStatuses         = "status-mapping"
)

// A worker's pod records its sidecar's capabilities, because an unbound worker reports nothing.
const (
	Annotation = "workpulling.dev/runtime-capabilities"
	// OfNewWorkers is the annotation's value for this release.
	OfNewWorkers = limitsJobs + "," + mapsStatuses
)

// Feature is a setting with the capabilities that it needs.
type Feature struct {
	Field string
	// Queue is needed of the producer and its queue, and Workers of the bound workers.
	Queue, Workers protocol.Capabilities

	set      bool
	producer string // in the producer's report
	pod      string // in the Annotation of each worker
}

// Used returns the features that a flow and its pools use.
func Used(flow *v1alpha1.WorkPullingFlowSpec, pools ...v1alpha1.WorkerPool) []Feature {
	var jobLimit, statuses bool
	for i := range pools {
		jobLimit = jobLimit || pools[i].Spec.MaxJobsPerWorker > 0
		if http := pools[i].Spec.Handler.HTTP; http != nil {
			statuses = statuses || http.RejectStatuses != nil || http.DelayStatuses != nil
		}
	}
	keyByType := flow.Keys != nil && flow.Keys.DefaultKey == v1alpha1.DefaultKeyType
	expiresRetries := flow.Redelivery.AfterExpiry == v1alpha1.ExpiryDeadLetter
	history := flow.History.Logs == v1alpha1.SwitchEnabled || flow.History.Inputs == v1alpha1.SwitchEnabled
	return slices.DeleteFunc([]Feature{
		{Field: "spec.keys", set: flow.Keys != nil, Queue: protocol.CanSchedule},
		{Field: "spec.keys.maxJobs", set: flow.Keys != nil && flow.Keys.MaxJobs > 0, Queue: protocol.CanSchedule, producer: limitsKeysAndRetries},
		{Field: "spec.redelivery.afterExpiry", set: expiresRetries, Queue: protocol.CanSchedule, producer: limitsKeysAndRetries},
		{Field: "spec.redelivery.pausePolicy", set: flow.Redelivery.PausePolicy == v1alpha1.PauseNever, producer: judgesWorkers},
		{Field: "a pool's spec.maxJobsPerWorker", set: jobLimit, producer: judgesWorkers, pod: limitsJobs},
		{Field: "a pool's rejectStatuses or delayStatuses", set: statuses, pod: mapsStatuses},
		{Field: "spec.keys.defaultKey", set: keyByType, Queue: protocol.CanSchedule, producer: runtimeconfig.CanKeyByType},
		{Field: "spec.schedules", set: len(flow.Schedules) > 0, producer: runtimeconfig.CanRunSchedules},
		{Field: "spec.limits", set: flow.Limits != nil, Queue: protocol.CanSchedule},
		{Field: "spec.wakeAheadSeconds", set: flow.WakeAheadSeconds > 0, Queue: protocol.CanSchedule},
		{Field: "spec.results", set: flow.Results != nil, Queue: protocol.CanKeepResults, Workers: protocol.CanKeepResults},
		{Field: "spec.history", set: history, Queue: protocol.CanInspect, producer: runtimeconfig.CanKeepHistory},
		{Field: "spec.callback", set: flow.Callback.URL != "", Queue: protocol.CanCallBack},
		{Field: "spec.suspendDispatch", set: flow.SuspendDispatch == v1alpha1.SwitchEnabled, producer: runtimeconfig.CanSuspendDispatch},
	}, func(f Feature) bool { return !f.set })
}

// PoolOnly reports whether the feature needs nothing that a producer reports.
func (f Feature) PoolOnly() bool { return f.Queue == 0 && f.Workers == 0 && f.producer == "" }

// SupportedBy reports whether the producer that sent the report honours the feature.
func (f Feature) SupportedBy(report *protocolv1.FlowStats) bool {
	names := slices.Clone(report.GetCapabilities())
	if report.GetLimitsKeysAndRetries() {
		names = append(names, limitsKeysAndRetries)
	}
	if report.GetJudgesWorkers() {
		names = append(names, judgesWorkers)
	}
	return protocol.CapabilitiesOf(names).Has(f.Queue) && has(names, f.producer)
}

// WorkerLacks reports whether a worker with these annotations may ignore a setting of its pool.
// Releases that wrote no Annotation cannot be told apart, so their workers count as lacking.
func WorkerLacks(pool *v1alpha1.WorkerPool, annotations map[string]string) bool {
	names := strings.Split(annotations[Annotation], ",")
	return slices.ContainsFunc(Used(&v1alpha1.WorkPullingFlowSpec{}, *pool), func(f Feature) bool { return !has(names, f.pod) })
}

func has(names []string, needed string) bool { return needed == "" || slices.Contains(names, needed) }
