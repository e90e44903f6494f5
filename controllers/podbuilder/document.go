package podbuilder

import (
	"fmt"
	"slices"

	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// WorkerDocument is what the workers of pool read, and re-read. It names each flow's producer by its Service.
func WorkerDocument(pool *v1alpha1.WorkerPool) runtimeconfig.Worker {
	doc := runtimeconfig.Worker{
		Namespace: pool.Namespace, Pool: pool.Name, PoolUID: string(pool.UID),
		Window:            int(pool.Window()),
		ResendIntervalMS:  int64(pool.Spec.ResendIntervalMilliseconds),
		Concurrency:       int(pool.Spec.Concurrency),
		MaxJobs:           int(pool.Spec.MaxJobsPerWorker),
		HangPolicy:        string(pool.Spec.Handler.HangPolicy),
		DedupMaxProducers: int(ptr.Deref(pool.Spec.Dedup.MaxProducers, v1alpha1.DefaultMaxProducers)),
		DedupIdleSec:      int64(ptr.Deref(pool.Spec.Dedup.ProducerIdleSeconds, v1alpha1.DefaultProducerIdleSeconds)),
	}
	doc.ForceCancelAfterSec = int64(pool.Spec.Handler.ForceCancelAfterSeconds)
	if http := pool.Spec.Handler.HTTP; http != nil {
		doc.HandlerPort, doc.HandlerPath, doc.HandlerTimeoutSec = http.Port, http.Path, int64(http.TimeoutSeconds)
		doc.RejectStatuses, doc.DelayStatuses = ptr.Deref(http.RejectStatuses, nil), ptr.Deref(http.DelayStatuses, nil)
	}
	// The launcher of a command opens a stream like any app.
	if pool.Spec.Handler.Stream != nil || pool.Spec.Handler.Command != nil {
		doc.Handler, doc.HandlerTimeoutSec = runtimeconfig.HandlerStream, int64(pool.HandlerTimeoutSeconds())
	}
	if command := pool.Spec.Handler.Command; command != nil {
		doc.DrainSignal = command.DrainSignal
	}
	for _, flow := range slices.Sorted(slices.Values(pool.Spec.Flows)) {
		host := runtimeconfig.ProducerHost(flow, pool.Namespace)
		doc.Flows = append(doc.Flows, runtimeconfig.WorkerFlow{
			Name: flow, ProducerAddress: fmt.Sprintf("%s:%d", host, runtimeconfig.PortTransport), ProducerHost: host,
		})
	}
	doc.Flow, doc.ProducerAddress, doc.ProducerHost = doc.Flows[0].Name, doc.Flows[0].ProducerAddress, doc.Flows[0].ProducerHost
	return doc
}
