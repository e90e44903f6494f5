package wire

import (
	"slices"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// largePayload is the size from which a delivery's payload is sent from where it is. A copy would
// stay in memory for as long as the worker takes to read it.
const largePayload = 16 << 10

// The fields that enclose a payload.
const (
	frameSequenced      = 3
	sequencedDeliveries = 2
	deliveryJob         = 5
	jobPayload          = 3
)

func hasLargePayload(d *pb.Delivery) bool { return len(d.GetJob().GetPayload()) >= largePayload }

// marshalLarge encodes a frame of deliveries without copying their payloads. The generated code
// writes every other field: each message is encoded without the field that leads to the payload,
// and that field follows.
func marshalLarge(m *pb.SequencedMessage) (mem.BufferSlice, error) {
	head, err := appendWithout(appendLength(nil, frameSequenced, m.SizeVT()), m, &m.Deliveries)
	if err != nil {
		return nil, err
	}
	var out mem.BufferSlice
	for _, d := range m.Deliveries {
		if head, err = appendWithout(appendLength(head, sequencedDeliveries, d.SizeVT()), d, &d.Job); err != nil {
			return nil, err
		}
		job := d.Job
		if job == nil {
			continue
		}
		if head, err = appendWithout(appendLength(head, deliveryJob, job.SizeVT()), job, &job.Payload); err != nil {
			return nil, err
		}
		if len(job.Payload) > 0 {
			out = append(out, mem.SliceBuffer(appendLength(head, jobPayload, len(job.Payload))), mem.SliceBuffer(job.Payload))
			head = nil
		}
	}
	if len(head) > 0 {
		out = append(out, mem.SliceBuffer(head))
	}
	return out, nil
}

func appendLength(b []byte, field protowire.Number, length int) []byte {
	return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.BytesType), uint64(length))
}

// appendWithout appends the encoding of m without one of its fields, which it clears meanwhile.
func appendWithout[T any](b []byte, m generated, field *T) ([]byte, error) {
	var zero T
	kept := *field
	defer func() { *field = kept }()
	*field = zero
	size := m.SizeVT()
	b = slices.Grow(b, size)[:len(b)+size]
	_, err := m.MarshalToSizedBufferVT(b)
	return b, err
}
