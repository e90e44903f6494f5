package wire

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/workpulling/workpulling/runtime/protocol"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// filler sets every field that a message's descriptor lists, each to a value of its own.
type filler struct {
	t        *testing.T
	byteSize int // of each bytes field
	last     int
	// texts counts the strings, and the one with the number invalidAt is not UTF-8.
	texts, invalidAt int
}

func (f *filler) fill(m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f.set(m, fields.Get(i))
	}
}

func (f *filler) set(m protoreflect.Message, field protoreflect.FieldDescriptor) {
	switch {
	case field.IsMap():
		entries := m.Mutable(field).Map()
		for range 2 {
			entries.Set(f.value(field.MapKey(), protoreflect.Value{}).MapKey(), f.value(field.MapValue(), entries.NewValue()))
		}
	case field.IsList():
		list := m.Mutable(field).List()
		for range 2 {
			list.Append(f.value(field, list.NewElement()))
		}
	default:
		m.Set(field, f.value(field, m.NewField(field)))
	}
}

// value returns a value for the field that is not its default. A message is filled into empty.
func (f *filler) value(field protoreflect.FieldDescriptor, empty protoreflect.Value) protoreflect.Value {
	f.last++
	switch field.Kind() {
	case protoreflect.MessageKind:
		f.fill(empty.Message())
		return empty
	case protoreflect.BoolKind:
		return protoreflect.ValueOfBool(true)
	case protoreflect.EnumKind:
		return protoreflect.ValueOfEnum(protoreflect.EnumNumber(f.last))
	case protoreflect.Int32Kind:
		return protoreflect.ValueOfInt32(int32(-f.last))
	case protoreflect.Int64Kind:
		return protoreflect.ValueOfInt64(int64(f.last) << 40)
	case protoreflect.Uint32Kind:
		return protoreflect.ValueOfUint32(uint32(f.last))
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return protoreflect.ValueOfUint64(uint64(f.last) << 40)
	case protoreflect.DoubleKind:
		return protoreflect.ValueOfFloat64(float64(f.last))
	case protoreflect.StringKind:
		if f.texts++; f.texts == f.invalidAt {
			return protoreflect.ValueOfString("\xff")
		}
		return protoreflect.ValueOfString(fmt.Sprint(field.Name(), f.last))
	case protoreflect.BytesKind:
		return protoreflect.ValueOfBytes(bytes.Repeat([]byte{byte(f.last)}, f.byteSize))
	default:
		f.t.Fatalf("%s is a %s, which this test cannot fill yet", field.FullName(), field.Kind())
		return empty
	}
}

// frames returns a frame for each field of each kind of frame, with everything below that field set.
func frames(t *testing.T, byteSize, invalidAt int) (all []proto.Message, texts int) {
	f := &filler{t: t, byteSize: byteSize, invalidAt: invalidAt}
	for _, kind := range []proto.Message{
		&pb.ControllerFrame{}, &pb.WorkerFrame{}, &pb.ProducerFrame{}, &pb.GrantFrame{}, &appv1.AppFrame{}, &appv1.SidecarFrame{},
	} {
		fields := kind.ProtoReflect().Descriptor().Fields()
		for i := range fields.Len() {
			frame := kind.ProtoReflect().New()
			f.set(frame, fields.Get(i))
			all = append(all, frame.Interface())
		}
	}
	return all, f.texts
}

func TestCodecWritesAndReadsEveryFieldOfTheSchema(t *testing.T) {
	for _, size := range []int{1, largePayload} {
		all, _ := frames(t, size, 0)
		for _, frame := range all {
			want := proto.Clone(frame)
			data, err := Codec{}.Marshal(frame)
			if err != nil {
				t.Fatal(err)
			}
			if !proto.Equal(want, frame) {
				t.Errorf("writing a %T changed it", frame)
			}
			for _, reader := range []encoding.CodecV2{standard, Codec{}} {
				got := frame.ProtoReflect().New().Interface()
				if err := reader.Unmarshal(data, got); err != nil || !proto.Equal(want, got) {
					t.Errorf("%T reads another %T with payloads of %d bytes, error %v; run make proto", reader, frame, size, err)
				}
			}
		}
	}
}

// The generated code accepts any bytes as a string, so textChecked has to know every string field.
func TestCodecRefusesInvalidUTF8InEveryField(t *testing.T) {
	_, texts := frames(t, 1, 0)
	for at := 1; at <= texts; at++ {
		all, _ := frames(t, 1, at)
		refused := 0
		for _, frame := range all {
			if _, err := proto.Marshal(frame); err == nil {
				continue
			}
			refused++
			if _, err := (Codec{}).Marshal(frame); err == nil {
				t.Errorf("wrote %v", frame)
			}
			raw, err := frame.(interface{ MarshalVT() ([]byte, error) }).MarshalVT()
			if err != nil {
				t.Fatal(err)
			}
			if err := (Codec{}).Unmarshal(mem.BufferSlice{mem.SliceBuffer(raw)}, frame); err == nil {
				t.Errorf("read %v", frame)
			}
		}
		if refused != 1 {
			t.Fatalf("string %d makes %d frames invalid, want 1", at, refused)
		}
	}
}

// A handler may keep its payload, so no later frame may be decoded into the same memory.
func TestRecyclingLeavesTheBytesOfAFrameIntact(t *testing.T) {
	all, _ := frames(t, protocol.TicketBytes, 0)
	for _, frame := range all {
		var kept, want [][]byte
		if err := protorange.Range(frame.ProtoReflect(), func(path protopath.Values) error {
			last := path.Index(-1)
			if b, ok := last.Value.Interface().([]byte); ok && last.Step.FieldDescriptor().Name() != "ticket" { // tickets are copied
				kept, want = append(kept, b), append(want, bytes.Clone(b))
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		next := frame.ProtoReflect().New()
		frame.ProtoReflect().Range(func(field protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
			(&filler{t: t, byteSize: 1, last: 100}).set(next, field)
			return true
		})
		data, err := standard.Marshal(next.Interface())
		if err != nil {
			t.Fatal(err)
		}
		Recycle(frame)
		if err := (Codec{}).Unmarshal(data, frame); err != nil || !proto.Equal(next.Interface(), frame) {
			t.Errorf("after recycling, read %v, want %v; error %v", frame, next, err)
		}
		if diff := cmp.Diff(want, kept); diff != "" {
			t.Errorf("the bytes of a recycled %T changed (-want +got):\n%s", frame, diff)
		}
	}
}
