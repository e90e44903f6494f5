// Package codec holds the encodings that the Local and PostgreSQL back-ends share: texts, the
// headers of a job, and the checksum.
//
// Invariants:
//   - These bytes are stored. The golden tests of both back-ends pin them.
//   - A Reader accepts any input without a panic.
package codec

import (
	"encoding/binary"
	"hash/crc32"
	"math"
	"slices"
	"time"
)

// Castagnoli is the table of CRC-32C, the checksum of everything that is stored.
var Castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checksum returns the CRC-32C of head followed by tail.
func Checksum(head, tail []byte) uint32 {
	return crc32.Update(crc32.Checksum(head, Castagnoli), Castagnoli, tail)
}

// AppendText appends s with its length in front, as a uvarint.
func AppendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// zeroTime encodes the zero time.Time.
const zeroTime = math.MinInt64

// AppendTime appends t as Unix nanoseconds in eight bytes, big endian.
func AppendTime(b []byte, t time.Time) []byte {
	nanos := int64(zeroTime)
	if !t.IsZero() {
		nanos = t.UnixNano()
	}
	return binary.BigEndian.AppendUint64(b, uint64(nanos))
}

// HeadersSize bounds what AppendHeaders appends for headers within the protocol's limits.
func HeadersSize(headers map[string]string) (size int) {
	for key, value := range headers {
		size += len(key) + len(value) + 8
	}
	return size
}

// AppendHeaders appends each key and its value as texts, sorted by key, without their count.
func AppendHeaders(b []byte, headers map[string]string) []byte {
	keys := make([]string, 0, len(headers))
	for key := range headers {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	for _, key := range keys {
		b = AppendText(AppendText(b, key), headers[key])
	}
	return b
}

// Reader takes fields off the front of Rest. The first field that is missing sets Failed, and all
// later reads return zero values, so a caller checks once at the end.
type Reader struct {
	Rest   []byte
	Failed bool
}

// Bytes reads n bytes without copying them.
func (r *Reader) Bytes(n int) []byte {
	if n < 0 || n > len(r.Rest) {
		r.Failed, r.Rest = true, nil
		return nil
	}
	b := r.Rest[:n]
	r.Rest = r.Rest[n:]
	return b
}

// Byte reads one byte.
func (r *Reader) Byte() byte {
	if b := r.Bytes(1); b != nil {
		return b[0]
	}
	return 0
}

// Int64 reads eight bytes, big endian.
func (r *Reader) Int64() int64 {
	if b := r.Bytes(8); b != nil {
		return int64(binary.BigEndian.Uint64(b))
	}
	return 0
}

// Count reads a uvarint that fits an int.
func (r *Reader) Count() int {
	n, size := binary.Uvarint(r.Rest)
	if size <= 0 || n > math.MaxInt {
		r.Failed, r.Rest = true, nil
		return 0
	}
	r.Rest = r.Rest[size:]
	return int(n)
}

// Text reads what AppendText wrote.
func (r *Reader) Text() string { return string(r.Bytes(r.Count())) }

// Time reads what AppendTime wrote.
func (r *Reader) Time() time.Time {
	if nanos := r.Int64(); nanos != zeroTime && !r.Failed {
		return time.Unix(0, nanos).UTC()
	}
	return time.Time{}
}

// Header reads one of the pairs that AppendHeaders wrote into headers.
func (r *Reader) Header(headers map[string]string) {
	key := r.Text()
	headers[key] = r.Text()
}
