package producer

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/base/posix"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/store"
)

// Report returns what the sidecar would now report to the operator.
func (s *Sidecar) Report(ctx context.Context) (*protocolv1.FlowStats, error) {
	document := s.parts.document.Load()
	return s.parts.member.report(ctx, document.Value, document.Hash)
}

// report builds this member's report to the operator.
func (m *member) report(ctx context.Context, document runtimeconfig.Producer, hash string) (*protocolv1.FlowStats, error) {
	stats, err := m.stats(ctx)
	var out *protocolv1.FlowStats
	switch {
	case errors.Is(err, errStandby) && m.view.Load().notPolled:
		return nil, errNotPolled
	case errors.Is(err, errStandby):
		out = standbyReport(*m.view.Load())
	case err != nil:
		return nil, err
	default:
		out = jobs.Report(stats)
		out.RecoverNonce = document.RecoverNonce
		if files, err := store.As[interface{ UnusedBytes() int64 }](m.queue.Adapter); err == nil {
			out.Volume = volumeUsage(m.dataDir, files.UnusedBytes(), document, stats)
			out.LargestBatches = m.largestBatches()
		}
		scheduled := m.schedules().Report().ForTasks(stats.Stats)
		out.ScheduleProblems = scheduled.Problems
		out.ScheduleWarnings = scheduled.Warnings
		out.Sources = m.sources.statuses()
		out.LostOutbox = m.lostOutbox(document)
		completing := document.BatchCallbacks && m.batchMayComplete(stats) // first, because it becomes a callback
		callbacks := m.callbackStatus()
		out.PendingCallbacks, out.CallbackMessage, out.CallbackRemedy = callbacks.Pending, callbacks.Failure, callbacks.Remedy
		if completing || stats.FailureJobsMayFollow && stats.Jobs.Runnable+stats.InFlight == 0 {
			out.PendingCallbacks++
		}
		if document.CallbackURL != "" && !document.NoJobCallbacks {
			// An outcome that is being written has left the other counts, and must delay a deletion too.
			out.PendingCallbacks += int64(stats.DirtyConfirms)
		}
	}
	m.view.Load().addFailedLoad(out)
	if out.QueueAvailable {
		out.ConnectionMessage, out.OldSnapshot = m.queue.connectionWarning(), m.queue.oldSnapshot.Load()
		notes := append([]string{out.QueueMessage, out.ConnectionMessage}, m.lowered().list()...)
		out.QueueMessage = strings.Join(slices.DeleteFunc(notes, func(note string) bool { return note == "" }), "; ")
	}
	if !out.QueueAvailable && m.queue.locked() {
		out.QueueCode = runtimeconfig.QueueLocked
	}
	out.Namespace, out.Flow, out.FlowUid, out.ConfigHash = document.Namespace, document.Flow, document.FlowUID, hash
	out.PodUid, out.PodName, out.FencedTotal, out.Shared = m.self.PodUID, m.self.Pod, m.fenced.Load(), m.shared
	if lost := m.operatorLostAt.Load(); lost != nil {
		out.OperatorUnreachable = time.Since(*lost) >= operatorAlarm //nolint:forbidigo // pacing of reports
	}
	m.queue.identity.addTo(out)
	m.reportPosition(out)
	out.Fenced = m.fencedTerms.list()
	if m.verification != nil {
		v := m.verification()
		out.Verification, out.VerificationMessage = string(v.Way), v.Message
	}
	return out, nil
}

// addFailedLoad keeps the cause of a failed load in the report between attempts and during the next.
func (v *view) addFailedLoad(out *protocolv1.FlowStats) {
	load := v.currentFailedLoad()
	unloaded := out.State == runtimeconfig.StateStandby || out.Epoch == 0
	if load == nil || !unloaded || !out.QueueAvailable {
		return
	}
	out.QueueAvailable, out.QueueMessage = false, load.cause
	if load.lacksMemory {
		out.QueueCode = runtimeconfig.QueueNoMemory
	}
}

// standbyReport builds a standby's report: the current epoch, and whether it can read the queue.
func standbyReport(v view) *protocolv1.FlowStats {
	out := &protocolv1.FlowStats{
		Epoch: uint64(v.epoch), State: runtimeconfig.StateStandby, QueueAvailable: v.readError == "", QueueMessage: v.readError,
		Level: protocol.Level,
	}
	if errors.Is(v.cause, errNoConnection) {
		out.QueueCode = runtimeconfig.QueueConnectionMissing
	}
	switch {
	case errors.Is(v.cause, queue.ErrUnsupportedFormat):
		out.FailureStage, out.FailureCode, out.FailureReason = string(delivery.StageLoad), runtimeconfig.FailureFormat, v.readError
	case v.unreadableFor(loadAlarm):
		out.FailureStage, out.FailureReason = string(delivery.StageLoad), v.readError
	}
	return out
}

// loadAlarm is how long the queue may be unreadable before that is called a failed load.
const loadAlarm = time.Minute

// volumeUsage measures the volume of the Local queue in dir, if it is full or has no room for the
// largest job and its result. Otherwise it returns nil. unused is the free space in the queue's files.
func volumeUsage(dir string, unused int64, document runtimeconfig.Producer, stats endpoint.ProducerStats) *protocolv1.VolumeUsage {
	size, available, err := posix.DiskSpace(dir)
	available += uint64(unused)
	needed := uint64(maxPayload(document) + maxResult(document))
	if err != nil || size == 0 || available >= needed+needed/4 && stats.RecentlyFull == nil { // a quarter for partly used pages
		return nil
	}
	return &protocolv1.VolumeUsage{
		SizeBytes: int64(size), UsedBytes: int64(size - available), QueueBytes: posix.DiskUsage(dir) - unused,
		ResultBytes: stats.Results.Bytes, Results: stats.Results.Results,
	}
}

func (m *member) largestBatches() (sizes []*protocolv1.BatchSize) {
	p := m.producer()
	if p == nil {
		return nil
	}
	for _, b := range p.Batches().Largest() {
		sizes = append(sizes, &protocolv1.BatchSize{Name: b.Name, Jobs: b.Size, Open: !b.Closed})
	}
	return sizes
}
