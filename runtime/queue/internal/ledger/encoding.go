package ledger

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/codec"
)

// These encodings are stored, and have no checksum of their own. A decoded value shares no memory
// with its input. Errors wrap queue.ErrConflict.

// The flags of Details. The lowest two bits are the priority.
const (
	priorityBits  = 3
	flagCancel    = 1 << 2
	flagNotBefore = 1 << 3
	flagExpires   = 1 << 4
	flagPlace     = 1 << 5
)

// AppendDetails appends the key, the submitter, the flags, and the times and the place that are set, or
// nothing for nil. The key is first so that a database can match it as a prefix.
func AppendDetails(b []byte, d *Details) []byte {
	if d == nil {
		return b
	}
	b = codec.AppendText(codec.AppendText(b, d.Schedule.Key), d.Submitter)
	flags := len(b)
	b = append(b, byte(d.Schedule.Priority))
	if d.CancelRequested {
		b[flags] |= flagCancel
	}
	if t := d.Schedule.NotBefore; !t.IsZero() {
		b[flags] |= flagNotBefore
		b = codec.AppendTime(b, t)
	}
	if t := d.Schedule.Expires; !t.IsZero() {
		b[flags] |= flagExpires
		b = codec.AppendTime(b, t)
	}
	if place := d.Schedule.Place; place != 0 {
		b[flags] |= flagPlace
		b = binary.AppendUvarint(b, uint64(place))
	}
	return b
}

// DecodeDetails is the inverse of AppendDetails.
func DecodeDetails(b []byte) (*Details, error) {
	if len(b) == 0 {
		return nil, nil
	}
	return decode("details", b, func(r *reader) *Details {
		d := Details{Schedule: protocol.Schedule{Key: r.Text()}, Submitter: r.Text()}
		flags := r.Byte()
		d.Schedule.Priority, d.CancelRequested = protocol.Priority(flags&priorityBits), flags&flagCancel != 0
		if flags&flagNotBefore != 0 {
			d.Schedule.NotBefore = r.Time()
		}
		if flags&flagExpires != 0 {
			d.Schedule.Expires = r.Time()
		}
		if flags&flagPlace != 0 {
			d.Schedule.Place = int64(r.Count())
		}
		r.Failed = r.Failed || flags >= flagPlace<<1 || d.Schedule.Priority > protocol.PriorityLow
		return NewDetails(d)
	})
}

// AppendAttempt appends one attempt. Attempts in a row are a history.
func AppendAttempt(b []byte, a queue.Attempt) []byte {
	b = codec.AppendTime(binary.AppendUvarint(b, uint64(a.Number)), a.StartedAt)
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(a.Duration)), uint64(a.Outcome))
	return appendOutput(codec.AppendText(codec.AppendText(b, a.Worker), a.Reason), a.Output)
}

// AppendHistory appends each attempt.
func AppendHistory(b []byte, history []queue.Attempt) []byte {
	for _, a := range history {
		b = AppendAttempt(b, a)
	}
	return b
}

// DecodeHistory is the inverse of AppendHistory and AppendAttempt.
func DecodeHistory(b []byte) ([]queue.Attempt, error) {
	return decode("history", b, func(r *reader) (history []queue.Attempt) {
		for len(r.Rest) > 0 && len(history) < queue.MaxHistory {
			history = append(history, queue.Attempt{
				Number: r.Count(), StartedAt: r.Time(), Duration: time.Duration(r.Count()), Outcome: protocol.Outcome(r.Count()),
				Worker: r.Text(), Reason: r.Text(), Output: r.output(),
			})
		}
		return history
	})
}

// AppendResult appends all of a result. Its body comes last.
func AppendResult(b []byte, r *queue.StoredResult) []byte {
	b = codec.AppendTime(appendRef(b, r.JobRef), r.StoredAt)
	return appendOutput(codec.AppendText(codec.AppendText(b, r.Submitter), string(r.Omitted)), r.Output)
}

// DecodeResult is the inverse of AppendResult.
func DecodeResult(b []byte) (queue.StoredResult, error) {
	return decode("result", b, func(r *reader) (result queue.StoredResult) {
		result.JobRef, result.StoredAt, result.Submitter = r.ref(), r.Time(), r.Text()
		result.Omitted, result.Output = queue.Omission(r.Text()), r.output()
		return result
	})
}

// AppendCallback appends all of a callback.
func AppendCallback(b []byte, c *queue.Callback) []byte {
	b = codec.AppendTime(appendRef(binary.AppendUvarint(b, uint64(c.Number)), c.JobRef), c.At)
	b = binary.AppendUvarint(codec.AppendText(b, c.Status), uint64(c.Attempts))
	return codec.AppendText(codec.AppendText(b, c.Reason), c.Key)
}

// DecodeCallback is the inverse of AppendCallback.
func DecodeCallback(b []byte) (queue.Callback, error) {
	return decode("callback", b, func(r *reader) queue.Callback {
		return queue.Callback{
			Number: int64(r.Count()), JobRef: r.ref(), At: r.Time(), Status: r.Text(), Attempts: r.Count(), Reason: r.Text(), Key: r.Text(),
		}
	})
}

type reader struct{ codec.Reader }

func decode[T any](what string, b []byte, read func(*reader) T) (none T, _ error) {
	r := reader{codec.Reader{Rest: b}}
	if value := read(&r); !r.Failed && len(r.Rest) == 0 {
		return value, nil
	}
	return none, fmt.Errorf("%w: malformed %s", queue.ErrConflict, what)
}

func appendRef(b []byte, ref queue.JobRef) []byte {
	return binary.AppendUvarint(codec.AppendText(b, ref.MessageID), uint64(ref.StoreSeq))
}

func (r *reader) ref() queue.JobRef {
	return queue.JobRef{MessageID: r.Text(), StoreSeq: int64(r.Count())}
}

func appendOutput(b []byte, o protocol.Output) []byte {
	b = binary.AppendUvarint(codec.AppendText(b, o.ContentType), uint64(o.Size))
	return append(binary.AppendUvarint(b, uint64(len(o.Body))), o.Body...)
}

func (r *reader) output() protocol.Output {
	return protocol.Output{ContentType: r.Text(), Size: int64(r.Count()), Body: copyBytes(r.Bytes(r.Count()))}
}
