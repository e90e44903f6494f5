package podbuilder

import (
	"cmp"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/settings"
)

// ProducerDocument is what the producer of flow reads, and re-reads, but for what the operator adds: its own address and the failure that
// it knows of.
func ProducerDocument(flow *v1alpha1.WorkPullingFlow, intake runtimeconfig.Intake) runtimeconfig.Producer {
	spec := &flow.Spec
	allowed := slices.Clone(spec.AllowedServiceAccounts)
	slices.Sort(allowed)
	connection := spec.Queue.PostgreSQL.ConnectionSecretRef
	doc := runtimeconfig.Producer{
		Delivery:        deliverySettings(spec),
		SuspendDispatch: flow.Spec.SuspendDispatch == v1alpha1.SwitchEnabled,
		SuspendTasks:    slices.Sorted(slices.Values(spec.SuspendTasks)),
		Namespace:       flow.Namespace, Flow: flow.Name, FlowUID: string(flow.UID), QueueID: adoptedQueueID(flow),
		Replicas: int(flow.ProducerReplicas()), Intake: intake,
		QueueType: string(spec.Queue.Type), QueueBackoffMS: int64(spec.Queue.Retry.BackoffMilliseconds),
		QueueSecret: connection.Name, QueueKey: connection.Key,
		OperationTimeoutSec: int64(spec.Queue.OperationTimeoutSeconds),
		RetryIntervalMS:     int64(spec.Producer.RetryIntervalMilliseconds),
		StreamTimeoutSec:    int64(spec.Producer.StreamTimeoutSeconds),
		PayloadMaxBytes:     spec.Payload.MaxBytes,
		DeduplicationSec:    cmp.Or(int64(spec.DeduplicationWindowSeconds), int64(settings.DefaultDeduplicationWindow.Seconds())),
		BackoffInitialMS:    int64(spec.Redelivery.Backoff.InitialMilliseconds), BackoffMaxMS: int64(spec.Redelivery.Backoff.MaxMilliseconds),
		HeartbeatSec: int64(spec.Liveness.HeartbeatSeconds), DeadlineSec: int64(spec.Liveness.DeadlineSeconds),
		Dispatch:               string(spec.Dispatch),
		RecoverNonce:           spec.RecoverNonce,
		TrustNamespace:         flow.TrustsNamespace(),
		AllowedServiceAccounts: allowed,
		CallbackURL:            spec.Callback.URL,
		BatchCallbacks:         spec.Callback.Events == v1alpha1.CallbackEventsBatches || spec.Callback.Events == v1alpha1.CallbackEventsAll,
		NoJobCallbacks:         spec.Callback.Events == v1alpha1.CallbackEventsBatches,
		WakeAheadSec:           int64(spec.WakeAheadSeconds),
	}
	if ref := spec.Callback.SigningSecretRef; ref.Name != "" {
		doc.CallbackURL = runtimeconfig.SignedURLPrefix + doc.CallbackURL
		doc.CallbackSecret = fmt.Sprintf("key %q of Secret %s", ref.Key, ref.Name)
	}
	if results := spec.Results; results != nil {
		doc.ResultRetentionSec = int64(results.RetentionSeconds)
		doc.ResultsMaxBytes = cmp.Or(results.MaxBytes, defaultResultsBytes(spec))
		doc.MaxResultBytes = results.MaxResultBytes
		doc.IDsFollowResults = spec.DeduplicationWindowSeconds == 0
	}
	doc.KeepLogs = spec.History.Logs == v1alpha1.SwitchEnabled
	doc.KeepInputs = spec.History.Inputs == v1alpha1.SwitchEnabled
	// A deletion removes the schedules, and so cancels their waiting jobs. Retain keeps all for the next flow.
	if flow.DeletionTimestamp == nil || spec.DeletionPolicy == v1alpha1.DeletionRetain {
		for _, s := range spec.Schedules {
			doc.Schedules = append(doc.Schedules, runtimeconfig.Schedule{
				Name: s.Name, Cron: s.Cron, TimeZone: s.TimeZone, EverySec: s.EverySeconds, Type: s.Type, Payload: s.Payload,
			})
		}
	}
	return doc
}

// defaultResultsBytes is what an absent spec.results.maxBytes means. A finished job takes about twice
// the disk that it counts, so a tenth of a volume leaves most of it to the backlog.
func defaultResultsBytes(spec *v1alpha1.WorkPullingFlowSpec) int64 {
	if spec.Queue.Type != v1alpha1.QueueLocal {
		return 1 << 30
	}
	volume := spec.Queue.VolumeSize()
	return max(volume.Value()/10, spec.Results.MaxResultBytes+queue.ResultOverhead)
}

// deliverySettings returns the settings that the producer passes to its delivery core unchanged.
func deliverySettings(spec *v1alpha1.WorkPullingFlowSpec) runtimeconfig.Delivery {
	keys := ptr.Deref(spec.Keys, v1alpha1.KeysSpec{})
	limits := ptr.Deref(spec.Limits, v1alpha1.LimitsSpec{})
	starts := ptr.Deref(limits.StartsPerSecond, resource.Quantity{})
	return runtimeconfig.Delivery{
		DeliveryConfirmation: spec.Producer.DeliveryConfirmation == v1alpha1.SwitchEnabled,
		BacklogJobs:          int(ptr.Deref(spec.Backlog.MaxJobs, 0)),
		BacklogBytes:         ptr.Deref(spec.Backlog.MaxBytes, 0),
		MaxAttempts:          int(ptr.Deref(spec.Redelivery.MaxAttempts, 0)),
		ExpireRetries:        spec.Redelivery.AfterExpiry != v1alpha1.ExpiryRetry,
		NeverPause:           spec.Redelivery.PausePolicy == v1alpha1.PauseNever,
		MaxWindow:            int(spec.MaxFlowControlWindow),
		QueueAttempts:        int(spec.Queue.Retry.Attempts),
		KeyConcurrency:       int(keys.MaxConcurrency),
		KeyMaxJobs:           int(keys.MaxJobs),
		KeyByType:            keys.DefaultKey == v1alpha1.DefaultKeyType,
		StrictKeys:           keys.Ordering == v1alpha1.OrderingStrict,
		SkipDeadLetters:      keys.DeadLetterPolicy == v1alpha1.DeadLetterSkip,
		MaxConcurrency:       int(limits.MaxConcurrency),
		StartsPerSecond:      float64(starts.ScaledValue(resource.Nano)) / 1e9,
	}
}

// adoptedQueueID is the id of the flow's queue if another flow created it, and empty otherwise.
func adoptedQueueID(flow *v1alpha1.WorkPullingFlow) string {
	if id := flow.QueueID(); id != string(flow.UID) {
		return id
	}
	return ""
}
