package postgres

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/codec"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// The first release checks a row's sum, so that cannot cover the added columns. Each of their values
// is sealed instead: it ends with a CRC-32C of its row's sequence and itself. An empty value has none.

// seal appends the checksum of b[start:].
func seal(b []byte, start int, seq int64) []byte {
	end := len(b)
	if end == start {
		return b
	}
	b = binary.BigEndian.AppendUint64(b, uint64(seq))
	return binary.BigEndian.AppendUint32(b[:end], codec.Checksum(b[end:], b[start:end]))
}

// unseal returns the value without its checksum, or nil and false if that is wrong.
func unseal(sealed []byte, seq int64) ([]byte, bool) {
	end := len(sealed) - 4
	if end <= 0 {
		return nil, len(sealed) == 0
	}
	if codec.Checksum(binary.BigEndian.AppendUint64(nil, uint64(seq)), sealed[:end]) != binary.BigEndian.Uint32(sealed[end:]) {
		return nil, false
	}
	return sealed[:end:end], true
}

// decodeSealed decodes a value that the queue cannot do without.
func decodeSealed[T any](sealed []byte, seq int64, what string, decode func([]byte) (T, error)) (none T, _ error) {
	data, ok := unseal(sealed, seq)
	if !ok {
		return none, fmt.Errorf("%w: wrong checksum of %s", queue.ErrConflict, what)
	}
	return decode(data)
}

func appendDetails(b []byte, seq int64, d *ledger.Details) []byte {
	return seal(ledger.AppendDetails(b, d), len(b), seq)
}

// sealCheckpoint returns nil for none.
func sealCheckpoint(seq int64, data []byte) []byte { return seal(append([]byte(nil), data...), 0, seq) }

// attemptKeyBytes is the length of the prefix that lets the server order a history and find a repeat.
const attemptKeyBytes = 12

// sealAttempt returns an element of ids.history, which has the latest attempt first.
func sealAttempt(seq int64, a queue.Attempt) []byte {
	var start uint64
	if !a.StartedAt.IsZero() {
		start = uint64(a.StartedAt.UnixNano()) ^ (1 << 63)
	}
	key := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, start), uint32(a.Number))
	return seal(ledger.AppendAttempt(key, &a), 0, seq)
}

func sealHistory(seq int64, history []queue.Attempt) (elements [][]byte) {
	for _, a := range slices.Backward(history) {
		elements = append(elements, sealAttempt(seq, a))
	}
	return elements
}

// unsealHistory leaves out damaged attempts, which must not hide their job.
func unsealHistory(seq int64, elements [][]byte) (history []queue.Attempt) {
	for _, element := range slices.Backward(elements) {
		if data, _ := unseal(element, seq); len(data) > attemptKeyBytes {
			attempts, _ := ledger.DecodeHistory(data[attemptKeyBytes:])
			history = append(history, attempts...)
		}
	}
	return history
}
