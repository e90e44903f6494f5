package wire

import (
	"unicode/utf8"

	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// textChecked reports whether m is one of the frequent frames and all its strings are valid UTF-8.
// Protobuf requires that, and vtprotobuf does not check it.
func textChecked(m generated) bool {
	switch frame := m.(type) {
	case *pb.ControllerFrame:
		return controllerText(frame)
	case *pb.WorkerFrame:
		return workerText(frame)
	case *pb.ProducerFrame:
		b := frame.GetBatch()
		return b != nil && valid(b.GetSession()) &&
			all(b.GetStoredAcks(), func(a *pb.StoredAck) bool { return valid(a.GetSession(), a.GetMessageId()) }) &&
			all(b.GetProduced(), func(p *pb.Produced) bool { return valid(p.GetSession()) && jobText(p.GetJob()) })
	case *pb.GrantFrame:
		b := frame.GetBatch()
		return b != nil && valid(b.GetSession()) &&
			all(b.GetStored(), func(s *pb.Stored) bool { return valid(s.GetSession(), s.GetMessageId()) }) &&
			all(b.GetDeliveryConfirmed(), func(c *pb.DeliveryConfirmed) bool { return valid(c.GetSession(), c.GetMessageId()) })
	case *appv1.AppFrame:
		return frame.GetHello() == nil && len(frame.GetReports()) == 0 && valid(frame.GetTasks()) &&
			all(frame.GetOutcomes(), func(o *appv1.Outcome) bool { return valid(o.GetReason(), o.GetOutputContentType()) })
	case *appv1.SidecarFrame:
		return frame.GetWelcome() == nil && len(frame.GetRefusals()) == 0 && len(frame.GetCheckpointReplies()) == 0 &&
			frame.GetDrain() == nil && all(frame.GetDeliveries(), appDeliveryText)
	}
	return false
}

func controllerText(frame *pb.ControllerFrame) bool {
	if m := frame.GetSettled(); m != nil {
		return valid(m.GetBindingId())
	}
	m := frame.GetSequenced()
	return m != nil && valid(m.GetBindingId()) &&
		all(m.GetDeliveries(), func(d *pb.Delivery) bool { return jobText(d.GetJob()) })
}

func workerText(frame *pb.WorkerFrame) bool {
	if m := frame.GetRequest(); m != nil {
		return valid(m.GetBindingId(), m.GetSecret(), m.GetSlots().GetHangPolicy())
	}
	m := frame.GetAck()
	return m != nil && valid(m.GetBindingId(), m.GetSecret(), m.GetSlots().GetHangPolicy()) &&
		all(m.GetSettlements(), func(s *pb.Settlement) bool {
			return valid(s.GetMessageId(), s.GetReason(), s.GetOutput().GetContentType())
		})
}

func appDeliveryText(d *appv1.Delivery) bool {
	return valid(d.GetMessageId(), d.GetNamespace(), d.GetFlow(), d.GetApplied()) &&
		all(d.GetHeaders(), func(h *appv1.Header) bool { return valid(h.GetKey(), h.GetValue()) })
}

func jobText(job *pb.Job) bool { return validJobText(job.GetMessageId(), job.GetHeaders()) }

func validJobText(id string, headers map[string]string) bool {
	if len(headers) > 0 { // starting an iteration costs more than checking the id
		for key, value := range headers {
			if !valid(key, value) {
				return false
			}
		}
	}
	return valid(id)
}

func valid(texts ...string) bool {
	for _, text := range texts {
		if text != "" && !utf8.ValidString(text) {
			return false
		}
	}
	return true
}

func all[T any](items []T, holds func(T) bool) bool {
	for _, item := range items {
		if !holds(item) {
			return false
		}
	}
	return true
}
