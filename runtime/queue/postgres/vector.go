package postgres

import (
	"encoding/binary"
	"slices"

	"github.com/jackc/pgx/v5/pgtype"
)

// vector is an array parameter that is encoded directly from entries. The driver would need a slice,
// and allocate for each element.
type vector struct {
	length int
	size   int // estimated bytes per element
	add    func(buf []byte, i int) []byte
}

func (v vector) encode(element uint32, buf []byte) []byte {
	buf = slices.Grow(buf, 20+v.length*(4+v.size))
	for _, n := range []uint32{1, 0, element, uint32(v.length), 1} { // dimensions, nulls, type, and the length and lower bound of the dimension
		buf = binary.BigEndian.AppendUint32(buf, n)
	}
	for i := range v.length {
		start := len(buf) + 4
		buf = v.add(append(buf, 0, 0, 0, 0), i)
		binary.BigEndian.PutUint32(buf[start-4:], uint32(len(buf)-start))
	}
	return buf
}

// bigintVector returns a bigint[] with one element for each entry.
func bigintVector(entries []*trackedEntry, value func(h *trackedEntry) int64) vector {
	return vector{len(entries), 8, func(buf []byte, i int) []byte { return binary.BigEndian.AppendUint64(buf, uint64(value(entries[i]))) }}
}

// byteaVector returns a bytea[] with one element, of about size bytes, for each entry.
func byteaVector(entries []*trackedEntry, size int, add func(buf []byte, h *trackedEntry) []byte) vector {
	return vector{len(entries), size, func(buf []byte, i int) []byte { return add(buf, entries[i]) }}
}

// vectorCodec extends the driver's array codec to vectors.
type vectorCodec struct{ *pgtype.ArrayCodec }

// PlanEncode implements pgtype.Codec.
func (c vectorCodec) PlanEncode(m *pgtype.Map, oid uint32, format int16, value any) pgtype.EncodePlan {
	if _, ok := value.(vector); ok && format == pgtype.BinaryFormatCode {
		return vectorPlan(c.ElementType.OID)
	}
	return c.ArrayCodec.PlanEncode(m, oid, format, value)
}

// vectorPlan encodes vectors. Its value is the OID of the element type.
type vectorPlan uint32

// Encode implements pgtype.EncodePlan.
func (p vectorPlan) Encode(value any, buf []byte) ([]byte, error) {
	return value.(vector).encode(uint32(p), buf), nil //nolint:forcetypeassert // what PlanEncode has seen
}

func registerVectorCodec(m *pgtype.Map) {
	for _, oid := range []uint32{pgtype.Int8ArrayOID, pgtype.ByteaArrayOID} {
		if t, ok := m.TypeForOID(oid); ok {
			if codec, ok := t.Codec.(*pgtype.ArrayCodec); ok {
				m.RegisterType(&pgtype.Type{Name: t.Name, OID: oid, Codec: vectorCodec{codec}})
			}
		}
	}
}
