package producer

import (
	"cmp"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/workpulling/workpulling/internal/base/posix"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/sidecar/telemetry"
)

// Metrics returns what the sidecar serves at Options.MetricsAddress, for a program that has a
// listener of its own.
func (s *Sidecar) Metrics() prometheus.Gatherer { return s.parts.registry }

// registerVolumeSpace registers the space of the queue's volume, if the queue is Local.
func (s *sidecar) registerVolumeSpace(document runtimeconfig.Producer) {
	if cmp.Or(document.QueueType, queueLocal) == queueLocal {
		telemetry.RegisterVolumeSpace(s.registry, func() (size, available uint64, err error) { return posix.DiskSpace(s.DataDir) })
	}
}
