package wire

import (
	"slices"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// Codec is a gRPC codec for any protobuf message. It encodes the frames that carry jobs and
// outcomes, between sidecars and on the app API, with code that vtprotobuf generates, and leaves
// other messages to gRPC's standard codec. The bytes are the same, so either end may use either.
type Codec struct{}

// generated is a message with vtprotobuf's methods.
type generated interface {
	protoreflect.ProtoMessage
	Reset()
	SizeVT() int
	MarshalToSizedBufferVT([]byte) (int, error)
	UnmarshalVT([]byte) error
}

var standard = encoding.GetCodecV2(proto.Name)

// buffers has a tier for each power of two. A pool clears a whole buffer before it hands it out,
// and gRPC's default pool has no tier between 32 KiB and 1 MiB.
var buffers = mem.NewTieredBufferPool(2<<10, 4<<10, 8<<10, 16<<10, 32<<10, 64<<10, 128<<10, 256<<10, 512<<10, 1<<20)

// Name implements encoding.CodecV2.
func (Codec) Name() string { return proto.Name }

// Marshal implements encoding.CodecV2. No other goroutine may use the message meanwhile. A
// mem.BufferSlice is a message that is encoded already.
func (Codec) Marshal(v any) (mem.BufferSlice, error) {
	m, ok := v.(generated)
	if !ok || !textChecked(m) {
		if encoded, ok := v.(mem.BufferSlice); ok {
			return encoded, nil
		}
		return standard.Marshal(v)
	}
	if frame, ok := v.(*pb.ControllerFrame); ok && slices.ContainsFunc(frame.GetSequenced().GetDeliveries(), hasLargePayload) {
		return marshalLarge(frame.GetSequenced())
	}
	var buffer mem.Buffer
	if size := m.SizeVT(); mem.IsBelowBufferPoolingThreshold(size) {
		buffer = make(mem.SliceBuffer, size)
	} else {
		buffer = mem.NewBuffer(buffers.Get(size), buffers)
	}
	if _, err := m.MarshalToSizedBufferVT(buffer.ReadOnlyData()); err != nil {
		buffer.Free()
		return nil, err
	}
	return mem.BufferSlice{buffer}, nil
}

// Unmarshal implements encoding.CodecV2. The message does not refer to data afterwards.
func (Codec) Unmarshal(data mem.BufferSlice, v any) error {
	m, ok := v.(generated)
	if !ok {
		return standard.Unmarshal(data, v)
	}
	m.Reset()
	buffer := data.MaterializeToBuffer(buffers)
	defer buffer.Free()
	if err := checkLists(buffer.ReadOnlyData(), m); err != nil {
		return err
	}
	if m.UnmarshalVT(buffer.ReadOnlyData()) == nil && textChecked(m) {
		return nil
	}
	// The standard codec judges the rest. Unlike vtprotobuf, it treats a known field of another wire
	// type as an unknown field.
	return standard.Unmarshal(mem.BufferSlice{buffer}, v)
}
