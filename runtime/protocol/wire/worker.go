package wire

import (
	"fmt"
	"math"

	"github.com/workpulling/workpulling/internal/base/timetext"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// EncodeFromWorker returns the frames of one message, in order.
func EncodeFromWorker(message protocol.FromWorker) []*pb.WorkerFrame {
	switch m := message.(type) {
	case protocol.RegisterConsumer:
		return []*pb.WorkerFrame{{Message: &pb.WorkerFrame_Register{Register: &pb.RegisterConsumer{
			Version: int32(m.Version), Nonce: m.Nonce, PodUid: m.Incarnation.PodUID, BootNonce: m.Incarnation.BootNonce, Window: int32(m.Window),
			Abandoned: encodeAbandoned(m.Abandoned),
			Claims:    encodeClaims(m.Claims), Epoch: m.Epoch, Queue: m.Queue, Watermark: m.Watermark, MaxPayloadBytes: int32(m.MaxPayloadBytes),
			Level: int32(m.Level), Tasks: m.Tasks.JSON(),
		}}}}
	case protocol.Request:
		return []*pb.WorkerFrame{{Message: &pb.WorkerFrame_Request{Request: &pb.Request{
			BindingId: m.BindingID, Secret: m.Secret, ConfirmedSeq: m.ConfirmedSeq, RequestUpTo: m.RequestUpTo,
			StartedSeq: m.StartedSeq, ViaTimeout: m.ViaTimeout, Slots: encodeSlots(m.Slots),
		}}}}
	case protocol.Ack:
		return encodeAck(m)
	case protocol.Drain:
		return []*pb.WorkerFrame{{Message: &pb.WorkerFrame_Drain{Drain: &pb.Drain{BindingId: m.BindingID, Secret: m.Secret}}}}
	case protocol.Heartbeat:
		return []*pb.WorkerFrame{{Message: &pb.WorkerFrame_Heartbeat{Heartbeat: encodeHeartbeat(m)}}}
	case protocol.JobReport:
		return []*pb.WorkerFrame{{Message: &pb.WorkerFrame_Report{Report: encodeReport(m)}}}
	}
	return nil
}

func encodeHeartbeat(m protocol.Heartbeat) *pb.Heartbeat {
	return &pb.Heartbeat{BindingId: m.BindingID, Secret: m.Secret, StartedSeq: m.StartedSeq, Slots: encodeSlots(m.Slots), Watermark: m.Watermark}
}

func encodeSlots(s protocol.Slots) *pb.Slots {
	if s == (protocol.Slots{}) {
		return nil
	}
	return &pb.Slots{
		Total: uint32(s.Total), Hung: uint32(s.Hung), Shared: uint32(s.Shared), Closed: s.Closed, RestartWanted: s.RestartWanted,
		HangPolicy: string(s.HangPolicy), Replace: uint32(s.Replace),
		WindowBytes: s.WindowBytes, ReceivedSeq: s.ReceivedSeq, Terminating: s.Terminating,
	}
}

func decodeSlots(s *pb.Slots) protocol.Slots {
	return protocol.Slots{
		Total: int(s.GetTotal()), Hung: int(s.GetHung()), Shared: int(s.GetShared()), HangPolicy: protocol.HangPolicy(s.GetHangPolicy()),
		Closed: s.GetClosed(), RestartWanted: s.GetRestartWanted(), Replace: protocol.ReplaceCause(min(s.GetReplace(), math.MaxUint8)),
		WindowBytes: s.GetWindowBytes(), ReceivedSeq: s.GetReceivedSeq(), Terminating: s.GetTerminating(),
	}
}

// encodeAck splits by the size of the settlements.
func encodeAck(m protocol.Ack) []*pb.WorkerFrame {
	var frames []*pb.WorkerFrame
	var ack *pb.Ack
	size := 0
	next := func() {
		ack = pb.AckFromVTPool()
		ack.BindingId, ack.Secret, ack.StartedSeq, ack.Slots = m.BindingID, m.Secret, m.StartedSeq, encodeSlots(m.Slots)
		frames = append(frames, &pb.WorkerFrame{Message: &pb.WorkerFrame_Ack{Ack: ack}})
		size = 0
	}
	next()
	for i := range m.Settlements {
		s := &m.Settlements[i]
		reason := protocol.ClipReason(s.Reason)
		cost := len(s.MessageID) + len(reason) + 50
		if s.Output != nil {
			cost += len(s.Output.ContentType) + len(s.Output.Body) + 30
		}
		if s.History != nil {
			cost += s.History.Bytes() + 40
		}
		if s.Backoff != nil {
			cost += 30
		}
		if size > 0 && size+cost > MaxFrameBytes {
			next()
		}
		size += cost
		out := appendEmpty(&ack.Settlements)
		out.Drained = s.Drained
		out.AskedDelay = s.AskedDelay
		out.WorkerSeq, out.MessageId, out.Attempt, out.Outcome = s.WorkerSeq, s.MessageID, int32(s.Attempt), pb.Outcome(s.Outcome)
		out.Reason, out.RetryAfterMilliseconds, out.Interrupted = reason, timetext.Milliseconds(s.RetryAfter), s.Interrupted
		out.OutOfMemory, out.AskedReplacement, out.MaxAttempts = s.OutOfMemory, s.AskedReplacement, s.MaxAttempts
		out.DurationMilliseconds, out.Output = timetext.Milliseconds(s.Duration), encodeOutput(s.Output)
		out.SharedCrash = s.SharedCrash
		out.History = encodeHistory(s.History)
		if b := s.Backoff; b != nil {
			out.Backoff = &pb.Backoff{InitialMilliseconds: timetext.Milliseconds(b.Initial), MaxMilliseconds: timetext.Milliseconds(b.Max)}
		}
	}
	return frames
}

// DecodeFromWorker validates one frame of a worker.
func DecodeFromWorker(frame *pb.WorkerFrame) (protocol.FromWorker, error) {
	switch m := frame.GetMessage().(type) {
	case *pb.WorkerFrame_Register:
		return decodeRegister(m.Register)
	case *pb.WorkerFrame_Request:
		ref, err := decodeBinding(m.Request.GetBindingId(), m.Request.GetSecret())
		return protocol.Request{
			BindingRef: ref, ConfirmedSeq: m.Request.GetConfirmedSeq(), RequestUpTo: m.Request.GetRequestUpTo(),
			StartedSeq: m.Request.GetStartedSeq(), ViaTimeout: m.Request.GetViaTimeout(), Slots: decodeSlots(m.Request.GetSlots()),
		}, err
	case *pb.WorkerFrame_Ack:
		return decodeAck(m.Ack)
	case *pb.WorkerFrame_Drain:
		ref, err := decodeBinding(m.Drain.GetBindingId(), m.Drain.GetSecret())
		return protocol.Drain{BindingRef: ref}, err
	case *pb.WorkerFrame_Heartbeat:
		ref, err := decodeBinding(m.Heartbeat.GetBindingId(), m.Heartbeat.GetSecret())
		if err == nil {
			err = checkMark("started sequence", m.Heartbeat.GetStartedSeq())
		}
		return protocol.Heartbeat{BindingRef: ref, StartedSeq: m.Heartbeat.GetStartedSeq(), Slots: decodeSlots(m.Heartbeat.GetSlots())}, err
	case *pb.WorkerFrame_Report:
		return decodeReport(m.Report)
	default:
		return nil, invalid("frame holds no known message")
	}
}

func decodeBinding(id, secret string) (protocol.BindingRef, error) {
	return protocol.BindingRef{BindingID: id, Secret: secret}, checkIDs("binding id", id, "binding secret", secret)
}

func decodeRegister(m *pb.RegisterConsumer) (protocol.FromWorker, error) {
	claims, err := decodeClaims(m.GetClaims())
	if err != nil {
		return nil, err
	}
	var tasks *protocol.TaskTable
	if len(m.GetTasks()) > 0 {
		if tasks, err = protocol.ParseTaskTable(m.GetTasks()); err != nil {
			return nil, err
		}
	}
	return protocol.RegisterConsumer{
		Version: int(m.GetVersion()), Nonce: m.GetNonce(), Window: int(m.GetWindow()),
		Incarnation: protocol.Incarnation{PodUID: m.GetPodUid(), BootNonce: m.GetBootNonce()}, Claims: claims,
		Abandoned: decodeAbandoned(m.GetAbandoned()),
		Epoch:     m.GetEpoch(), Queue: m.GetQueue(), Watermark: m.GetWatermark(), MaxPayloadBytes: int(m.GetMaxPayloadBytes()),
		Level: int(m.GetLevel()), Tasks: tasks,
	}, checkIDs("nonce", m.GetNonce(), "pod uid", m.GetPodUid(), "boot nonce", m.GetBootNonce())
}

func decodeAck(m *pb.Ack) (protocol.FromWorker, error) {
	ref, err := decodeBinding(m.GetBindingId(), m.GetSecret())
	if err != nil {
		return nil, err
	}
	if err := checkMark("started sequence", m.GetStartedSeq()); err != nil {
		return nil, err
	}
	if err := checkCount("settlements", len(m.GetSettlements())); err != nil {
		return nil, err
	}
	out := protocol.Ack{BindingRef: ref, StartedSeq: m.GetStartedSeq(), Settlements: make([]protocol.Settlement, 0, len(m.GetSettlements()))}
	out.Slots = decodeSlots(m.GetSlots())
	for i, s := range m.GetSettlements() {
		settlement, err := decodeSettlement(s)
		if err != nil {
			return nil, fmt.Errorf("settlement %d: %w", i, err)
		}
		out.Settlements = append(out.Settlements, settlement)
	}
	return out, nil
}

func decodeSettlement(s *pb.Settlement) (protocol.Settlement, error) {
	after, err := duration("retry-after", s.GetRetryAfterMilliseconds())
	if err != nil {
		return protocol.Settlement{}, err
	}
	ran, err := duration("duration", s.GetDurationMilliseconds())
	if err != nil {
		return protocol.Settlement{}, err
	}
	backoff, err := decodeBackoff(s.GetBackoff())
	if err != nil {
		return protocol.Settlement{}, err
	}
	out := protocol.Settlement{
		WorkerSeq: s.GetWorkerSeq(), MessageID: s.GetMessageId(), Attempt: int(s.GetAttempt()), Outcome: protocol.Outcome(s.GetOutcome()),
		Reason: protocol.ClipReason(s.GetReason()), RetryAfter: after, Interrupted: s.GetInterrupted(),
		Duration: ran, Output: decodeOutput(s.GetOutput()), Drained: s.GetDrained(), OutOfMemory: s.GetOutOfMemory(),
		AskedReplacement: s.GetAskedReplacement(), MaxAttempts: s.GetMaxAttempts(), Backoff: backoff, SharedCrash: s.GetSharedCrash(),
		History: decodeHistory(s.GetHistory()), AskedDelay: s.GetAskedDelay(),
	}
	return out, out.Validate()
}

func decodeBackoff(b *pb.Backoff) (*protocol.Backoff, error) {
	if b == nil {
		return nil, nil
	}
	initial, err := duration("initial back-off", b.GetInitialMilliseconds())
	if err != nil {
		return nil, err
	}
	longest, err := duration("maximum back-off", b.GetMaxMilliseconds())
	return &protocol.Backoff{Initial: initial, Max: longest}, err
}
