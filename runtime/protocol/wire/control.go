package wire

import (
	"slices"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func encodeOutput(o *protocol.Output) *pb.Output {
	if o == nil {
		return nil
	}
	return &pb.Output{ContentType: o.ContentType, Body: o.Body, Size: o.Size}
}

func decodeOutput(o *pb.Output) *protocol.Output {
	if o == nil {
		return nil
	}
	return &protocol.Output{ContentType: o.GetContentType(), Body: o.GetBody(), Size: o.GetSize()}
}

func encodeReport(m protocol.JobReport) *pb.JobReport {
	out := &pb.JobReport{
		BindingId: m.BindingID, Secret: m.Secret, WorkerSeq: m.WorkerSeq, MessageId: m.MessageID,
		Attempt: int32(m.Attempt), CheckpointId: m.CheckpointID, Checkpoint: m.Checkpoint,
	}
	if m.Progress != nil {
		p := m.Progress.Clip()
		out.Progress = &pb.Progress{Percent: p.Percent, Message: p.Message}
	}
	return out
}

func decodeReport(m *pb.JobReport) (protocol.FromWorker, error) {
	ref, err := decodeBinding(m.GetBindingId(), m.GetSecret())
	if err != nil {
		return nil, err
	}
	out := protocol.JobReport{
		BindingRef: ref, WorkerSeq: m.GetWorkerSeq(), MessageID: m.GetMessageId(),
		Attempt: int(m.GetAttempt()), CheckpointID: m.GetCheckpointId(), Checkpoint: m.GetCheckpoint(),
	}
	if p := m.GetProgress(); p != nil {
		progress := protocol.Progress{Percent: p.GetPercent(), Message: p.GetMessage()}.Clip()
		out.Progress = &progress
	}
	return out, out.Validate()
}

// encodeCancel splits by the number of sequences.
func encodeCancel(m protocol.CancelJobs) []*pb.ControllerFrame {
	var frames []*pb.ControllerFrame
	for seqs := range slices.Chunk(m.WorkerSeqs, maxItems) {
		cancel := &pb.CancelJobs{BindingId: m.BindingID, WorkerSeqs: seqs, Force: m.Force}
		frames = append(frames, &pb.ControllerFrame{Message: &pb.ControllerFrame_Cancel{Cancel: cancel}})
	}
	return frames
}

func decodeCancel(m *pb.CancelJobs) (protocol.ToWorker, error) {
	if err := protocol.CheckID("binding id", m.GetBindingId()); err != nil {
		return nil, err
	}
	return protocol.CancelJobs{BindingID: m.GetBindingId(), WorkerSeqs: m.GetWorkerSeqs(), Force: m.GetForce()},
		checkSeqs("cancelled sequences", m.GetWorkerSeqs())
}

func encodeHistory(p *history.Parts) *pb.AttemptHistory {
	if p == nil {
		return nil
	}
	return &pb.AttemptHistory{Log: p.Log.Data, LogSize: p.Log.Size, Input: p.Input.Data, InputSize: p.Input.Size}
}

func decodeHistory(h *pb.AttemptHistory) *history.Parts {
	if h == nil {
		return nil
	}
	return &history.Parts{
		Log:   history.Part{Data: h.GetLog(), Size: h.GetLogSize()},
		Input: history.Part{Data: h.GetInput(), Size: h.GetInputSize()},
	}
}
