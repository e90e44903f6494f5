package wire_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/workpulling/workpulling/runtime/protocol"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/protocol/wire"
)

func TestCodecRefusesLongListsBeforeDecoding(t *testing.T) {
	const elements = 1_000_000
	in := func(m proto.Message, raw []byte, path ...protoreflect.Name) []byte {
		return nested(m.ProtoReflect().Descriptor(), raw, path)
	}
	many := func(m proto.Message, path ...protoreflect.Name) []byte {
		return bytes.Repeat(in(m, nil, path...), elements)
	}
	for name, test := range map[string]struct {
		frame proto.Message
		path  []protoreflect.Name
		raw   []byte
	}{
		"submissions":    {&pb.ProducerFrame{}, []protoreflect.Name{"batch"}, many(&pb.ProducerBatch{}, "produced")},
		"merged batches": {&pb.ProducerFrame{}, nil, many(&pb.ProducerFrame{}, "batch", "produced")},
		"headers":        {&pb.ProducerFrame{}, []protoreflect.Name{"batch", "produced", "job"}, many(&pb.Job{}, "headers")},
		"settlements":    {&pb.WorkerFrame{}, []protoreflect.Name{"ack"}, many(&pb.Ack{}, "settlements")},
		"sequences":      {&pb.ControllerFrame{}, []protoreflect.Name{"settled", "above"}, make([]byte, elements)},
		"reports":        {&appv1.AppFrame{}, nil, many(&appv1.AppFrame{}, "reports")},
	} {
		err := wire.Codec{}.Unmarshal(mem.BufferSlice{mem.SliceBuffer(in(test.frame, test.raw, test.path...))}, test.frame)
		if decoded := proto.Size(test.frame); !errors.Is(err, protocol.ErrInvalid) || decoded > 0 {
			t.Errorf("%s: error %v after decoding %d bytes", name, err, decoded)
		}
	}
}

// nested encodes a message that holds raw at a path of fields.
func nested(m protoreflect.MessageDescriptor, raw []byte, path []protoreflect.Name) []byte {
	if len(path) == 0 {
		return raw
	}
	f := m.Fields().ByName(path[0])
	return field(f.Number(), nested(f.Message(), raw, path[1:]))
}

func TestCodecReadsAFullWindowWithTheMostHeaders(t *testing.T) {
	job := &pb.Job{Headers: map[string]string{}}
	for n := range protocol.MaxHeaders {
		job.Headers[fmt.Sprint(n)] = ""
	}
	batch := marshal(t, &pb.ProducerBatch{StoredAcks: []*pb.StoredAck{{}}, Produced: []*pb.Produced{{Job: job}}})
	var got pb.ProducerFrame
	raw := nested(got.ProtoReflect().Descriptor(), slices.Repeat(batch, protocol.MaxFlowControlWindow), []protoreflect.Name{"batch"})
	err := wire.Codec{}.Unmarshal(mem.BufferSlice{mem.SliceBuffer(raw)}, &got)
	if n := len(got.GetBatch().GetProduced()); err != nil || n != protocol.MaxFlowControlWindow {
		t.Errorf("error %v, %d jobs", err, n)
	}
}
