package producer

import (
	"errors"
	"path/filepath"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/sidecar/producer/position"
)

// openPosition gives the guard what earlier processes and the operator know of the queue.
func (m *member) openPosition(o Options, document runtimeconfig.Producer) {
	path := ""
	if o.HaltFile != "" && document.QueueType != queueMemory {
		path = filepath.Join(filepath.Dir(o.HaltFile), position.FileName)
	}
	guard := &m.queue.guard
	standalone := document.RunSocket != ""
	guard.Open(o.Log.WithName("queue"), path, queueName(document), standalone)
	guard.Configure(document.RecoverNonce, document.Position)
	// Earlier releases leave only a watermark.
	m.expect(document.RecoverNonce, delivery.CheckWatermark(watermarkScope(document), m.watermark.latest, 0))
}

// expect gives the guard the highest sequence seen before a regression, because a worker may have
// been the only one to remember it.
func (m *member) expect(nonce int64, cause error) {
	if regressed, ok := errors.AsType[*queue.RegressedError](cause); ok {
		m.queue.guard.Expect(runtimeconfig.QueuePosition{RecoverNonce: nonce, LastSequence: regressed.SeenCursor})
	}
}

// reportPosition completes a report with what the operator keeps for the next pod.
func (m *member) reportPosition(out *protocolv1.FlowStats) {
	record := m.queue.guard.Record()
	if out.State == runtimeconfig.StateStandby || record.Position == (queue.Position{}) {
		return
	}
	out.Position = &protocolv1.QueuePosition{RecoverNonce: record.RecoverNonce, LastSequence: record.Position.Cursor}
	if loss := record.LastLoss; loss.Message != "" {
		out.LastLoss = &protocolv1.QueueLoss{RecoverNonce: loss.RecoverNonce, Jobs: loss.Jobs, Message: loss.Message}
	}
}

// LostJobs returns how many jobs were missing when regressions of the queue were accepted.
func (s *Sidecar) LostJobs() int64 { return s.parts.queue.guard.Record().LostJobs }
