package wire

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/workpulling/workpulling/internal/base/timetext"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// EncodeToWorker returns the frames of messages. What is of one kind shares a frame: deliveries in order, and the word on what is taken over,
// which may then be told before or after a delivery that it does not concern. Every other message keeps its place among them.
func EncodeToWorker(messages ...protocol.ToWorker) []*pb.ControllerFrame {
	var f controllerFrames
	for _, message := range messages {
		switch m := message.(type) {
		case protocol.SequencedMessage:
			f.sequence(m)
		case protocol.SettledAck:
			f.settle(m)
		default:
			f.add(encodeToWorker(m)...)
		}
	}
	return f.frames
}

// controllerFrames are frames in the making.
type controllerFrames struct {
	frames    []*pb.ControllerFrame
	sequenced *pb.SequencedMessage // a frame that has room, or nil
	bytes     int                  // of sequenced
	settled   *pb.SettledAck       // a frame that has room, or nil
}

// add appends frames of their own.
func (f *controllerFrames) add(frames ...*pb.ControllerFrame) {
	f.frames = append(f.frames, frames...)
	f.sequenced, f.settled = nil, nil
}

// sequence splits by the size of the deliveries, headers included.
func (f *controllerFrames) sequence(m protocol.SequencedMessage) {
	if f.sequenced != nil && f.sequenced.BindingId != m.BindingID {
		f.sequenced = nil
	}
	for i := range m.Deliveries {
		d := &m.Deliveries[i]
		cost := jobBytes(d.Job) + len(d.Job.Checkpoint) + 80
		if f.sequenced == nil || f.bytes+cost > MaxFrameBytes || len(f.sequenced.Deliveries) == maxItems {
			f.sequenced, f.bytes = pb.SequencedMessageFromVTPool(), 0
			f.sequenced.BindingId = m.BindingID
			f.frames = append(f.frames, &pb.ControllerFrame{Message: &pb.ControllerFrame_Sequenced{Sequenced: f.sequenced}})
		}
		f.bytes += cost
		encodeDelivery(appendEmpty(&f.sequenced.Deliveries), d)
	}
}

func encodeDelivery(out *pb.Delivery, d *protocol.Delivery) {
	out.WorkerSeq, out.StoreSeq, out.Attempt, out.Redelivered = d.WorkerSeq, d.StoreSeq, int32(d.Attempt), d.Redelivered
	out.LastAttempt = d.LastAttempt
	out.Limited = d.Limited
	out.Applied = uint32(d.Applied)
	out.Locks = encodeLocks(d.Locks)
	out.KeepLog = d.History.Logs
	out.KeepInput = d.History.Inputs
	out.StartWithinMilliseconds, out.MaxResultBytes = timetext.Milliseconds(d.StartWithin), int32(d.MaxResultBytes)
	out.Checkpoint, out.ExpiresUnixNanoseconds = d.Job.Checkpoint, 0
	if !d.Expires.IsZero() {
		out.ExpiresUnixNanoseconds = d.Expires.UnixNano()
	}
	if !d.Ticket.IsZero() {
		out.Ticket = append(out.Ticket, d.Ticket[:]...)
	}
	// A job with invalid text is left out, and the worker refuses that delivery. A frame that cannot
	// be encoded would end the stream of one worker after the other.
	if validJobText(d.Job.MessageID, d.Job.Headers) {
		out.Job = encodeJob(d.Job)
	}
}

// settle adds to what is told already.
func (f *controllerFrames) settle(m protocol.SettledAck) {
	if s := f.settled; s != nil && s.BindingId == m.BindingID && len(s.Above)+len(m.Above) <= maxItems {
		s.UpTo, s.Above = max(s.UpTo, m.UpTo), append(s.Above, m.Above...)
		return
	}
	f.settled = &pb.SettledAck{BindingId: m.BindingID, UpTo: m.UpTo, Above: slices.Clip(m.Above)}
	f.frames = append(f.frames, &pb.ControllerFrame{Message: &pb.ControllerFrame_Settled{Settled: f.settled}})
}

func encodeToWorker(message protocol.ToWorker) []*pb.ControllerFrame {
	switch m := message.(type) {
	case protocol.RegistrationAck:
		return []*pb.ControllerFrame{{Message: &pb.ControllerFrame_RegistrationAck{RegistrationAck: &pb.RegistrationAck{
			Session: m.Session, Nonce: m.Nonce, BindingId: m.BindingID, Secret: m.Secret, NextSeq: m.NextSeq, Window: int32(m.Window),
			HeartbeatMilliseconds: timetext.Milliseconds(m.Heartbeat), DeadlineMilliseconds: timetext.Milliseconds(m.Deadline),
			Epoch: m.Epoch, Queue: m.Queue, Adopted: encodeAdopted(m.Adopted), Watermark: m.Watermark,
			Capabilities: m.Capabilities.Names(),
		}}}}
	case protocol.RegistrationRefused:
		return []*pb.ControllerFrame{{Message: &pb.ControllerFrame_RegistrationRefused{RegistrationRefused: &pb.RegistrationRefused{
			Nonce: m.Nonce, Code: string(m.Code), Reason: protocol.ClipReason(m.Reason), RetryAfterMilliseconds: timetext.Milliseconds(m.RetryAfter),
		}}}}
	case protocol.HandBack:
		return []*pb.ControllerFrame{{Message: &pb.ControllerFrame_HandBack{HandBack: &pb.HandBack{BindingId: m.BindingID, Count: int32(m.Count)}}}}
	case protocol.Heartbeat:
		return []*pb.ControllerFrame{{Message: &pb.ControllerFrame_Heartbeat{Heartbeat: encodeHeartbeat(m)}}}
	case protocol.BindingEnded:
		return []*pb.ControllerFrame{{Message: &pb.ControllerFrame_Ended{Ended: &pb.BindingEnded{
			BindingId: m.BindingID, Code: string(m.Code), Reason: protocol.ClipReason(m.Reason), RetryAfterMilliseconds: timetext.Milliseconds(m.RetryAfter),
		}}}}
	case protocol.ClaimsEnded:
		return encodeClaimsEnded(m)
	case protocol.CancelJobs:
		return encodeCancel(m)
	case protocol.CheckpointAck:
		return []*pb.ControllerFrame{{Message: &pb.ControllerFrame_CheckpointAck{CheckpointAck: &pb.CheckpointAck{
			BindingId: m.BindingID, CheckpointId: m.CheckpointID, Code: string(m.Code),
		}}}}
	}
	return nil
}

func jobBytes(job protocol.Job) int {
	return len(job.MessageID) + len(job.Payload) + job.HeaderBytes(8)
}

// DecodeToWorker validates one frame of a controller.
func DecodeToWorker(frame *pb.ControllerFrame) (protocol.ToWorker, error) {
	switch m := frame.GetMessage().(type) {
	case *pb.ControllerFrame_RegistrationAck:
		return decodeRegistrationAck(m.RegistrationAck)
	case *pb.ControllerFrame_RegistrationRefused:
		after, err := duration("retry-after", m.RegistrationRefused.GetRetryAfterMilliseconds())
		if err == nil {
			err = checkOptionalID("nonce", m.RegistrationRefused.GetNonce())
		}
		return protocol.RegistrationRefused{
			Nonce: m.RegistrationRefused.GetNonce(), Code: protocol.RefusalCode(protocol.ClipReason(m.RegistrationRefused.GetCode())),
			Reason: protocol.ClipReason(m.RegistrationRefused.GetReason()), RetryAfter: after,
		}, err
	case *pb.ControllerFrame_Sequenced:
		return decodeSequenced(m.Sequenced)
	case *pb.ControllerFrame_Settled:
		return decodeSettled(m.Settled)
	case *pb.ControllerFrame_HandBack:
		if m.HandBack.GetCount() < 1 {
			return nil, invalid("hand-back of %d deliveries", m.HandBack.GetCount())
		}
		return protocol.HandBack{BindingID: m.HandBack.GetBindingId(), Count: int(m.HandBack.GetCount())},
			protocol.CheckID("binding id", m.HandBack.GetBindingId())
	case *pb.ControllerFrame_Heartbeat:
		return protocol.Heartbeat{BindingID: m.Heartbeat.GetBindingId(), Watermark: m.Heartbeat.GetWatermark()},
			errors.Join(checkOptionalID("binding id", m.Heartbeat.GetBindingId()), checkOptionalID("watermark", m.Heartbeat.GetWatermark()))
	case *pb.ControllerFrame_Ended:
		after, err := duration("retry-after", m.Ended.GetRetryAfterMilliseconds())
		if err == nil {
			err = protocol.CheckID("binding id", m.Ended.GetBindingId())
		}
		return protocol.BindingEnded{
			BindingID: m.Ended.GetBindingId(), Code: protocol.RefusalCode(protocol.ClipReason(m.Ended.GetCode())), Reason: protocol.ClipReason(m.Ended.GetReason()), RetryAfter: after,
		}, err
	case *pb.ControllerFrame_ClaimsEnded:
		return decodeClaimsEnded(m.ClaimsEnded)
	case *pb.ControllerFrame_Cancel:
		return decodeCancel(m.Cancel)
	case *pb.ControllerFrame_CheckpointAck:
		return protocol.CheckpointAck{
			BindingID: m.CheckpointAck.GetBindingId(), CheckpointID: m.CheckpointAck.GetCheckpointId(),
			Code: protocol.RefusalCode(protocol.ClipReason(m.CheckpointAck.GetCode())),
		}, protocol.CheckID("binding id", m.CheckpointAck.GetBindingId())
	default:
		return nil, invalid("frame holds no known message")
	}
}

func decodeRegistrationAck(m *pb.RegistrationAck) (protocol.ToWorker, error) {
	heartbeat, heartbeatErr := duration("heartbeat", m.GetHeartbeatMilliseconds())
	deadline, deadlineErr := duration("deadline", m.GetDeadlineMilliseconds())
	adopted, adoptedErr := decodeAdopted(m.GetAdopted())
	if err := errors.Join(heartbeatErr, deadlineErr, adoptedErr, checkOptionalID("watermark", m.GetWatermark())); err != nil {
		return nil, err
	}
	out := protocol.RegistrationAck{
		Session: m.GetSession(), Nonce: m.GetNonce(), BindingID: m.GetBindingId(), Secret: m.GetSecret(), NextSeq: m.GetNextSeq(),
		Window: int(m.GetWindow()), Heartbeat: heartbeat, Deadline: deadline, Epoch: m.GetEpoch(), Queue: m.GetQueue(), Adopted: adopted,
		Watermark: m.GetWatermark(), Capabilities: protocol.CapabilitiesOf(m.GetCapabilities()),
	}
	return out, out.Validate()
}

func decodeSequenced(m *pb.SequencedMessage) (protocol.ToWorker, error) {
	if err := protocol.CheckID("binding id", m.GetBindingId()); err != nil {
		return nil, err
	}
	if err := checkCount("deliveries", len(m.GetDeliveries())); err != nil {
		return nil, err
	}
	out := protocol.SequencedMessage{BindingID: m.GetBindingId(), Deliveries: make([]protocol.Delivery, len(m.GetDeliveries()))}
	for i, d := range m.GetDeliveries() {
		decodeDelivery(&out.Deliveries[i], d)
	}
	return out, nil
}

// decodeDelivery leaves the limits to Delivery.Validate, which the worker's machine calls: its answer names the sequence.
func decodeDelivery(out *protocol.Delivery, d *pb.Delivery) {
	job := d.GetJob()
	out.WorkerSeq, out.StoreSeq, out.Attempt, out.Redelivered = d.GetWorkerSeq(), d.GetStoreSeq(), int(d.GetAttempt()), d.GetRedelivered()
	out.LastAttempt = d.GetLastAttempt()
	out.Limited = d.GetLimited()
	out.Applied = protocol.Applied(d.GetApplied())
	out.Locks = decodeLocks(d.GetLocks())
	out.History.Logs = d.GetKeepLog()
	out.History.Inputs = d.GetKeepInput()
	out.Job.MessageID, out.Job.Headers, out.Job.Payload = job.GetMessageId(), job.GetHeaders(), job.GetPayload()
	out.Job.Checkpoint, out.MaxResultBytes = d.GetCheckpoint(), int(d.GetMaxResultBytes())
	if at := d.GetExpiresUnixNanoseconds(); at != 0 {
		out.Expires = time.Unix(0, at).UTC()
	}
	var err error
	if out.StartWithin, err = duration("start-within", d.GetStartWithinMilliseconds()); err != nil {
		out.Broken = "the time to start within is negative"
	}
	ticket, err := decodeTicket(d.GetTicket())
	if err != nil {
		out.Broken = fmt.Sprintf("the ticket has %d bytes", len(d.GetTicket()))
	}
	out.Ticket = ticket
}

func decodeSettled(m *pb.SettledAck) (protocol.ToWorker, error) {
	if err := protocol.CheckID("binding id", m.GetBindingId()); err != nil {
		return nil, err
	}
	if err := checkMark("settled watermark", m.GetUpTo()); err != nil {
		return nil, err
	}
	if err := checkSeqs("settled sequences", m.GetAbove()); err != nil {
		return nil, err
	}
	return protocol.SettledAck{BindingID: m.GetBindingId(), UpTo: m.GetUpTo(), Above: m.GetAbove()}, nil
}
