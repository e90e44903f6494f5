package wire_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"google.golang.org/grpc/encoding"
	grpcproto "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/workpulling/workpulling/runtime/protocol"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/protocol/wire"
)

func deliveriesOf(jobs ...protocol.Job) *pb.ControllerFrame {
	m := protocol.SequencedMessage{BindingID: "b"}
	for i, job := range jobs {
		m.Deliveries = append(m.Deliveries, protocol.Delivery{
			WorkerSeq: int64(i + 1), StoreSeq: int64(1000 * i), Attempt: i, Redelivered: i%2 == 0, Ticket: protocol.Ticket{byte(i)}, Job: job,
		})
	}
	return wire.EncodeToWorker(m)[0]
}

// codecFrames are frames with and without large payloads.
func codecFrames() map[string]*pb.ControllerFrame {
	large := protocol.Job{MessageID: "large", Headers: map[string]string{"a": "b", "empty": "", "c": "d"}, Payload: bytes.Repeat([]byte("x"), 16<<10)}
	many := make([]protocol.Job, 4)
	for i := range many {
		many[i] = []protocol.Job{job, large}[i%2]
	}
	frames := map[string]*pb.ControllerFrame{
		"many":             deliveriesOf(many...),
		"nothing":          {},
		"no deliveries":    {Message: &pb.ControllerFrame_Sequenced{Sequenced: &pb.SequencedMessage{}}},
		"empty delivery":   {Message: &pb.ControllerFrame_Sequenced{Sequenced: &pb.SequencedMessage{BindingId: "b", Deliveries: []*pb.Delivery{{}}}}},
		"empty job":        {Message: &pb.ControllerFrame_Sequenced{Sequenced: &pb.SequencedMessage{Deliveries: []*pb.Delivery{{Job: &pb.Job{}}}}}},
		"negative numbers": {Message: &pb.ControllerFrame_Sequenced{Sequenced: &pb.SequencedMessage{Deliveries: []*pb.Delivery{{WorkerSeq: -1, Attempt: -7}}}}},
		"large, then none": deliveriesOf(large, protocol.Job{MessageID: "\xff"}, protocol.Job{MessageID: "m"}),
		"small":            deliveriesOf(job),
		"mixed":            deliveriesOf(job, large, large, job, protocol.Job{MessageID: "m", Payload: []byte("x")}),
	}
	for i, message := range toWorker {
		frames[fmt.Sprintf("%d %T", i, message)] = wire.EncodeToWorker(message)[0]
	}
	return frames
}

// What the codec writes is what the standard codec reads, and the other way round.
func TestCodecWritesAndReadsTheSameBytes(t *testing.T) {
	standard := encoding.GetCodecV2(grpcproto.Name)
	for name, frame := range codecFrames() {
		for how, codecs := range map[string][2]encoding.CodecV2{
			"both": {wire.Codec{}, wire.Codec{}}, "writes": {wire.Codec{}, standard}, "reads": {standard, wire.Codec{}},
		} {
			data, err := codecs[0].Marshal(frame)
			if err != nil {
				t.Fatal(err)
			}
			if want := proto.Size(frame); data.Len() != want {
				t.Errorf("%s, %s: %d bytes, want %d", name, how, data.Len(), want)
			}
			got := &pb.ControllerFrame{Message: &pb.ControllerFrame_HandBack{}} // what was there before is gone
			if err := codecs[1].Unmarshal(data, got); err != nil {
				t.Fatalf("%s, %s: %v", name, how, err)
			}
			if !proto.Equal(frame, got) {
				t.Errorf("%s, %s: got %v, want %v", name, how, got, frame)
			}
		}
	}
}

func TestCodecCopiesNoLargePayload(t *testing.T) {
	large := protocol.Job{MessageID: "large", Payload: make([]byte, 16<<10)}
	data, err := wire.Codec{}.Marshal(deliveriesOf(job, large, job))
	if err != nil {
		t.Fatal(err)
	}
	found := false
	for _, piece := range data {
		found = found || &piece.ReadOnlyData()[0] == &large.Payload[0]
	}
	if !found {
		t.Error("the payload was copied")
	}
}

// gRPC reuses the buffer of a frame, and a handler may keep its payload.
func TestCodecLeavesNoReferenceToTheFrame(t *testing.T) {
	want, got := codecFrames()["mixed"], new(pb.ControllerFrame)
	raw, err := proto.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	if err := (wire.Codec{}).Unmarshal(mem.BufferSlice{mem.SliceBuffer(raw)}, got); err != nil {
		t.Fatal(err)
	}
	clear(raw)
	if !proto.Equal(want, got) {
		t.Error("the message changed with the frame's buffer")
	}
}

// BenchmarkCodec writes and reads a frame of deliveries.
func BenchmarkCodec(b *testing.B) {
	for _, size := range []int{256, 4 << 10, 32 << 10} {
		frame := deliveriesOf(slices.Repeat([]protocol.Job{{MessageID: "m", Payload: make([]byte, size)}}, 25)...)
		for _, codec := range []encoding.CodecV2{wire.Codec{}, encoding.GetCodecV2(grpcproto.Name)} {
			b.Run(fmt.Sprintf("%dB/%T", size, codec), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					data, err := codec.Marshal(frame)
					if err = errors.Join(err, codec.Unmarshal(data, new(pb.ControllerFrame))); err != nil {
						b.Fatal(err)
					}
					data.Free()
				}
			})
		}
	}
}

// FuzzCodec compares the codec with the standard one for arbitrary bytes, as each kind of frame and
// as a delivery beside one with a large payload.
func FuzzCodec(f *testing.F) {
	for _, frame := range codecFrames() {
		if proto.Size(frame) < 1<<10 {
			raw := marshal(f, frame)
			f.Add(raw)
			f.Add(append(raw, raw...))
			f.Add(raw[:len(raw)/2])
		}
	}
	f.Add(marshal(f, codecFrames()["small"].GetSequenced().GetDeliveries()[0]))
	f.Add(marshal(f, wire.EncodeFromProducer(true, protocol.Produced{Session: "s", Token: 1, Job: job})[0]))
	f.Add(marshal(f, &appv1.SidecarFrame{Deliveries: []*appv1.Delivery{{MessageId: "m", Headers: []*appv1.Header{{Key: "k"}}}}}))
	f.Add([]byte("\x2a\x06\x12\x04\x08\x02\x08\x00")) // a header whose key is a number
	large := marshal(f, &pb.SequencedMessage{Deliveries: []*pb.Delivery{{Job: &pb.Job{Payload: make([]byte, 16<<10)}}}})
	f.Fuzz(func(t *testing.T, raw []byte) {
		for _, kind := range []proto.Message{
			&pb.ControllerFrame{}, &pb.WorkerFrame{}, &pb.ProducerFrame{}, &pb.GrantFrame{}, &appv1.AppFrame{}, &appv1.SidecarFrame{},
		} {
			compareCodecs(t, kind, raw)
		}
		compareCodecs(t, &pb.ControllerFrame{}, field(3, append(field(2, raw), large...)))
	})
}

func marshal(t testing.TB, m proto.Message) []byte {
	raw, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

func field(number protowire.Number, raw []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), raw)
}

// compareCodecs checks that the codec reads whatever the standard one reads, and returns only
// messages that the standard one can write. vtprotobuf tolerates some malformed encodings, such as a
// varint that overflows, and ignores the wire types within a map entry. Headers are therefore
// compared only after the standard codec has written them again.
func compareCodecs(t *testing.T, kind proto.Message, raw []byte) {
	t.Helper()
	want, got := proto.Clone(kind), proto.Clone(kind)
	wantErr := proto.Unmarshal(raw, want)
	if err := (wire.Codec{}).Unmarshal(mem.BufferSlice{mem.SliceBuffer(raw)}, got); err != nil {
		if wantErr == nil {
			t.Fatal(err)
		}
		return
	}
	marshal(t, got)
	if wantErr != nil {
		return
	}
	same := func(how string, options ...cmp.Option) {
		if proto.Equal(want, got) { // much faster than Diff
			return
		}
		options = append(options, protocmp.Transform(), protocmp.IgnoreUnknown(), cmpopts.EquateNaNs())
		if diff := cmp.Diff(want, got, options...); diff != "" {
			t.Fatalf("%s differently (-want +got):\n%s", how, diff)
		}
	}
	same("read", protocmp.IgnoreFields(&pb.Job{}, "headers"))
	if err := (wire.Codec{}).Unmarshal(mem.BufferSlice{mem.SliceBuffer(marshal(t, want))}, got); err != nil {
		t.Fatal(err)
	}
	same("read again")
	data, err := wire.Codec{}.Marshal(want)
	if err = errors.Join(err, proto.Unmarshal(data.Materialize(), got)); err != nil {
		t.Fatal(err)
	}
	same("written")
}
