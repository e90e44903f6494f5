package wire

import (
	"google.golang.org/protobuf/proto"

	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// Recycle gives the memory of a frame that was sent or decoded to later frames. The caller must not
// use the frame afterwards. The messages that were encoded into it or decoded from it stay intact.
// A frame that is not recycled is collected as usual.
func Recycle(frame proto.Message) {
	// The generated code would reuse the memory of bytes fields, so those that a message shares are
	// detached first. A frame with too many items is not kept, because it would pin their memory.
	switch f := frame.(type) {
	case *pb.ControllerFrame:
		if deliveries := f.GetSequenced().GetDeliveries(); len(deliveries) <= maxItems {
			for _, d := range deliveries {
				d.Checkpoint = nil
				if cap(d.Ticket) > protocol.TicketBytes {
					d.Ticket = nil
				}
				detachPayload(d.Job)
			}
			f.ResetVT()
		}
	case *pb.ProducerFrame:
		if b := f.GetBatch(); b != nil && len(b.Produced)+len(b.StoredAcks) <= maxItems {
			for _, p := range b.Produced {
				detachPayload(p.Job)
			}
			f.ResetVT()
		}
	case *pb.WorkerFrame:
		if len(f.GetAck().GetSettlements()) <= maxItems {
			f.ResetVT()
		}
	case *pb.GrantFrame:
		if len(f.GetBatch().GetStored())+len(f.GetBatch().GetDeliveryConfirmed()) <= maxItems {
			f.ResetVT()
		}
	}
}

func detachPayload(job *pb.Job) {
	if job != nil {
		job.Payload = nil
	}
}

// Send passes frames to send in order, and recycles them. send must not keep a frame.
func Send[F proto.Message](send func(F) error, frames []F) error {
	for _, frame := range frames {
		if err := send(frame); err != nil {
			return err
		}
		Recycle(frame)
	}
	return nil
}

// appendEmpty appends an empty message to a repeated field and returns it. It reuses one that a
// recycled frame has left in the field's capacity.
func appendEmpty[T any](field *[]*T) *T {
	n := len(*field)
	if n < cap(*field) {
		*field = (*field)[:n+1]
	} else {
		*field = append(*field, nil)
	}
	if (*field)[n] == nil {
		(*field)[n] = new(T)
	}
	return (*field)[n]
}
