package ledger

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/codec"
)

// These encodings are stored, and have no checksum of their own. A decoded value shares no memory
// with its input. Errors wrap queue.ErrConflict.

type reader struct{ codec.Reader }

func newReader(b []byte) reader { return reader{codec.Reader{Rest: b}} }

// The flags of Details. The lowest two bits are the priority.
const (
	priorityBits  = 3
	flagCancel    = 1 << 2
	flagNotBefore = 1 << 3
	flagExpires   = 1 << 4
	flagPlace     = 1 << 5
	flagUnique    = 1 << 6
	flagType      = 1 << 7
)

// The second group of flags, which came with format 7. It is left out if none is set.
const (
	flagDeaths = 1 << iota
	flagHeld
	flagStarted
	flagEraseAtEnd
	flagKeyInherited
	flagNameHasKey
	allLaterFlags = 1<<iota - 1
)

// AppendDetails appends the key, the submitter, the flags, and the times, the place, the unique name and the type
// that are set, and then the second group of flags with its values. It appends nothing for nil. The key is first so
// that a database can match it as a prefix.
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
	if unique := d.Schedule.Unique; unique != 0 {
		b[flags] |= flagUnique
		b = binary.BigEndian.AppendUint64(b, uint64(unique))
	}
	if d.Type != "" {
		b[flags] |= flagType
		b = codec.AppendText(b, d.Type)
	}
	return appendLaterDetails(b, d)
}

func appendLaterDetails(b []byte, d *Details) []byte {
	var flags uint64
	if d.Deaths > 0 {
		flags |= flagDeaths
	}
	if d.Schedule.Held {
		flags |= flagHeld
	}
	if d.Started {
		flags |= flagStarted
	}
	if d.EraseAtEnd {
		flags |= flagEraseAtEnd
	}
	if d.Schedule.KeyInherited {
		flags |= flagKeyInherited
	}
	if d.NameHasKey {
		flags |= flagNameHasKey
	}
	if flags == 0 {
		return b
	}
	b = binary.AppendUvarint(b, flags)
	if d.Deaths > 0 {
		b = binary.AppendUvarint(b, uint64(d.Deaths))
	}
	return b
}

func (r *reader) laterDetails(d *Details) {
	flags := r.Count()
	d.Schedule.Held = flags&flagHeld != 0
	d.Schedule.KeyInherited = flags&flagKeyInherited != 0
	d.Started = flags&flagStarted != 0
	d.EraseAtEnd = flags&flagEraseAtEnd != 0
	d.NameHasKey = flags&flagNameHasKey != 0
	if flags&flagDeaths != 0 {
		d.Deaths = r.Count()
		r.Failed = r.Failed || d.Deaths == 0
	}
	r.Failed = r.Failed || flags == 0 || flags > allLaterFlags
}

// DecodeDetails is the inverse of AppendDetails.
func DecodeDetails(b []byte) (*Details, error) {
	if len(b) == 0 {
		return nil, nil
	}
	r := newReader(b)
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
	if flags&flagUnique != 0 {
		d.Schedule.Unique = r.uniqueName()
	}
	if flags&flagType != 0 {
		d.Type = r.Text()
	}
	if len(r.Rest) > 0 {
		r.laterDetails(&d)
	}
	r.Failed = r.Failed || d.Schedule.Priority > protocol.PriorityLow
	return finish(&r, "details", NewDetails(d))
}

func (r *reader) uniqueName() protocol.KeyHash {
	var name [8]byte
	copy(name[:], r.Bytes(len(name)))
	return protocol.KeyHash(binary.BigEndian.Uint64(name[:]))
}

// partsFollow is added to the number of an attempt that has a log or an input. No number is that high.
const partsFollow = 1 << 31

// AppendAttempt appends one attempt. Attempts in a row are a history.
func AppendAttempt(b []byte, a *queue.Attempt) []byte {
	number, hasParts := uint64(a.Number), a.Log.Exists() || a.Input.Exists()
	if hasParts {
		number |= partsFollow
	}
	b = codec.AppendTime(binary.AppendUvarint(b, number), a.StartedAt)
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(a.Duration)), uint64(a.Outcome))
	b = appendOutput(codec.AppendText(codec.AppendText(b, a.Worker), a.Reason), a.Output)
	if hasParts {
		b = appendPart(appendPart(b, a.Log), a.Input)
	}
	return b
}

func (r *reader) attempt() queue.Attempt {
	number := r.Count()
	a := queue.Attempt{
		Number: number &^ partsFollow, StartedAt: r.Time(), Duration: time.Duration(r.Count()), Outcome: protocol.Outcome(r.Count()),
		Worker: r.Text(), Reason: r.Text(), Output: r.output(),
	}
	if number&partsFollow != 0 {
		a.Log, a.Input = r.part(), r.part()
		return a
	}
	answer, parts := history.Split(history.Output(a.Output))
	a.Output, a.Parts = protocol.Output(answer), parts
	return a
}

func appendPart(b []byte, p history.Part) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(p.Size)), uint64(p.Loss))
	return append(binary.AppendUvarint(b, uint64(len(p.Data))), p.Data...)
}

func (r *reader) part() history.Part {
	return history.Part{Size: int64(r.Count()), Loss: history.Loss(r.Count()), Data: copyBytes(r.Bytes(r.Count()))}
}

// AppendHistory appends each attempt.
func AppendHistory(b []byte, history []queue.Attempt) []byte {
	for i := range history {
		b = AppendAttempt(b, &history[i])
	}
	return b
}

// DecodeHistory is the inverse of AppendHistory and AppendAttempt.
func DecodeHistory(b []byte) (attempts []queue.Attempt, _ error) {
	r := newReader(b)
	for len(r.Rest) > 0 && len(attempts) < queue.MaxHistory {
		attempts = append(attempts, r.attempt())
	}
	return finish(&r, "history", attempts)
}

// AppendResult appends all of a result. Its body comes last.
func AppendResult(b []byte, r *queue.StoredResult) []byte {
	return appendResultFields(appendRef(b, r.JobRef), r)
}

func appendResultFields(b []byte, r *queue.StoredResult) []byte {
	b = codec.AppendText(codec.AppendTime(b, r.StoredAt), r.Submitter)
	return appendOutput(codec.AppendText(b, string(r.Omitted)), r.Output)
}

func (r *reader) resultFields(result *queue.StoredResult) {
	result.StoredAt, result.Submitter = r.Time(), r.Text()
	result.Omitted, result.Output = queue.Omission(r.Text()), r.output()
}

// DecodeResult is the inverse of AppendResult.
func DecodeResult(b []byte) (queue.StoredResult, error) {
	r := newReader(b)
	result := queue.StoredResult{JobRef: r.ref()}
	r.resultFields(&result)
	return finish(&r, "result", result)
}

// The flags of an Outcome.
const (
	flagInHistory = 1 << iota
	flagResult
	flagForgotten
	allOutcomeFlags = 1<<iota - 1
)

// AppendOutcome appends the flags, the last attempt and any result, or nothing for nil. It leaves out
// a body that has a number.
func AppendOutcome(b []byte, o *Outcome) []byte {
	if o == nil {
		return b
	}
	flags := len(b)
	b = AppendAttempt(append(b, 0), &o.Last)
	if o.InHistory {
		b[flags] |= flagInHistory
	}
	if o.Forgotten {
		b[flags] |= flagForgotten
	}
	if !o.HasResult() {
		return b
	}
	b[flags] |= flagResult
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(o.BodyBytes)), uint64(o.BodyNumber))
	result := o.Result
	if o.BodyNumber != 0 {
		result.Body = nil
	}
	return appendResultFields(b, &result)
}

// DecodeOutcome is the inverse of AppendOutcome.
func DecodeOutcome(b []byte) (*Outcome, error) {
	if len(b) == 0 {
		return nil, nil
	}
	r := newReader(b)
	flags := r.Byte()
	o := &Outcome{Last: r.attempt(), InHistory: flags&flagInHistory != 0, Forgotten: flags&flagForgotten != 0}
	if flags&flagResult != 0 {
		o.BodyBytes, o.BodyNumber = r.Count(), int64(r.Count())
		r.resultFields(&o.Result)
		r.Failed = r.Failed || !o.HasResult()
	}
	r.Failed = r.Failed || flags > allOutcomeFlags
	return finish(&r, "outcome", o)
}

// AppendCallback appends all of a callback.
func AppendCallback(b []byte, c *queue.Callback) []byte {
	b = codec.AppendTime(appendRef(binary.AppendUvarint(b, uint64(c.Number)), c.JobRef), c.At)
	b = binary.AppendUvarint(codec.AppendText(b, c.Status), uint64(c.Attempts))
	b = codec.AppendText(codec.AppendText(b, c.Reason), c.Key)
	if c.Type != "" {
		b = codec.AppendText(b, c.Type)
	}
	return b
}

// DecodeCallback is the inverse of AppendCallback.
func DecodeCallback(b []byte) (queue.Callback, error) {
	r := newReader(b)
	c := queue.Callback{
		Number: int64(r.Count()), JobRef: r.ref(), At: r.Time(), Status: r.Text(), Attempts: r.Count(), Reason: r.Text(), Key: r.Text(),
	}
	if len(r.Rest) > 0 {
		c.Type = r.Text()
		r.Failed = r.Failed || c.Type == ""
	}
	return finish(&r, "callback", c)
}

// finish returns a value that r has read, unless the input was malformed or has more.
func finish[T any](r *reader, what string, value T) (none T, _ error) {
	if r.Failed || len(r.Rest) > 0 {
		return none, fmt.Errorf("%w: malformed %s", queue.ErrConflict, what)
	}
	return value, nil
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
