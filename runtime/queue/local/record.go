package local

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/codec"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// Records of the tree. Each is a sequence of fields followed by a CRC-32C that covers the record's key and its fields, so a
// record that is damaged or under a wrong key does not decode. Numbers are big endian or, where small, uvarints; texts and byte
// strings have a uvarint length in front.

var errRecord = errors.New("malformed record")

// reader adds the fields of this format to those of the shared codec.
type reader struct{ codec.Reader }

func newReader(fields []byte) reader { return reader{codec.Reader{Rest: fields}} }

// seal appends the checksum.
func seal(key, fields []byte) []byte {
	return binary.BigEndian.AppendUint32(fields, codec.Checksum(key, fields))
}

// unseal checks and removes the checksum.
func unseal(key, record []byte) ([]byte, error) {
	end := len(record) - 4
	if end < 0 {
		return nil, fmt.Errorf("%w: %d bytes", errRecord, len(record))
	}
	if fields := record[:end:end]; codec.Checksum(key, fields) == binary.BigEndian.Uint32(record[end:]) {
		return fields, nil
	}
	return nil, fmt.Errorf("%w: wrong checksum", errRecord)
}

func seqKey(seq int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(seq)) }

// keySeq is the inverse of seqKey. It returns 0, an invalid sequence, for a malformed key.
func keySeq(key []byte) int64 {
	if len(key) != 8 {
		return 0
	}
	return int64(binary.BigEndian.Uint64(key))
}

// The flags of an entry.
const (
	flagAccepted = 1 << iota
	flagDetails
	flagOutcome
)

// entryBytes estimates the encoded size of an entry.
func entryBytes(e *ledger.Entry) int {
	const entryFields, detailsFields, outcomeFields = 68, 32, 64
	bytes := entryFields + len(e.MessageID) + len(e.Reason)
	if d := e.Details; d != nil {
		bytes += detailsFields + len(d.Schedule.Key) + len(d.Type) + len(d.Submitter)
	}
	if e.Outcome != nil {
		bytes += outcomeFields + e.Outcome.Bytes()
	}
	return bytes
}

// sealEntry encodes the record of an entry into an empty buffer.
func sealEntry(b, key []byte, e *ledger.Entry) []byte {
	b = appendEntry(b, e)
	if e.Details != nil {
		b[1] |= flagDetails
		b = appendDetails(b, e.Details)
	}
	return seal(key, b)
}

// appendEntry encodes all of an entry but its sequence and its details.
func appendEntry(b []byte, e *ledger.Entry) []byte {
	flags := byte(0)
	if e.Accepted {
		flags |= flagAccepted
	}
	if e.Outcome != nil {
		flags |= flagOutcome
	}
	b = append(b, byte(e.Status), flags)
	b = codec.AppendTime(b, e.StoredAt)
	b = codec.AppendTime(b, e.Since)
	b = binary.AppendUvarint(b, uint64(e.Attempts))
	b = binary.AppendUvarint(b, uint64(e.Uncounted))
	b = binary.AppendUvarint(b, uint64(e.PayloadBytes))
	b = append(b, e.Digest[:]...)
	b = codec.AppendText(b, e.MessageID)
	b = codec.AppendText(b, e.Reason)
	if e.Outcome != nil {
		b = insertLength(ledger.AppendOutcome(b, e.Outcome), len(b))
	}
	return b
}

func decodeEntry(key, record []byte) (ledger.Entry, error) {
	fields, err := unseal(key, record)
	if err != nil {
		return ledger.Entry{}, err
	}
	r := newReader(fields)
	e := r.entry()
	e.StoreSeq = keySeq(key)
	switch {
	case r.Failed || len(r.Rest) > 0:
		return ledger.Entry{}, fmt.Errorf("%w: fields", errRecord)
	case e.StoreSeq < 1 || e.MessageID == "" || e.Status < ledger.Stored || e.Status > ledger.Cancelled:
		return ledger.Entry{}, fmt.Errorf("%w: sequence %d, status %d", errRecord, e.StoreSeq, e.Status)
	case e.Settled() != (e.PayloadBytes == 0):
		return ledger.Entry{}, fmt.Errorf("%w: %s with %d bytes of payload", errRecord, e.Status, e.PayloadBytes)
	}
	return e, nil
}

// entry reads what appendEntry or sealEntry wrote.
func (r *reader) entry() ledger.Entry {
	e := ledger.Entry{Status: ledger.Status(r.Byte())}
	flags := r.Byte()
	e.Accepted = flags&flagAccepted != 0
	e.StoredAt, e.Since = r.Time(), r.Time()
	e.Attempts, e.Uncounted, e.PayloadBytes = r.Count(), r.Count(), r.Count()
	copy(e.Digest[:], r.Bytes(len(e.Digest)))
	e.MessageID, e.Reason = r.Text(), r.Text()
	if flags&flagOutcome != 0 {
		var err error
		e.Outcome, err = ledger.DecodeOutcome(r.Bytes(r.Count()))
		r.Failed = r.Failed || err != nil || !e.Settled()
	}
	if flags&flagDetails != 0 {
		e.Details = r.details()
	}
	r.Failed = r.Failed || flags&^(flagAccepted|flagDetails|flagOutcome) != 0
	return e
}

// partBytes is the largest part of a job that is stored under one key. bbolt keeps at least two
// records in a node and rewrites the last node on each append, so larger records would be written
// several times. At this size a commit needs at most two adjacent free pages, which a full disk
// still has (see space).
const partBytes = 1800

// encodeJob makes the fields of a job. They are cut into parts and sealed when the job has its sequence.
func encodeJob(job protocol.Job) []byte {
	size := 16 + len(job.MessageID) + codec.HeadersSize(job.Headers) + len(job.Payload)
	b := codec.AppendText(make([]byte, 0, size), job.MessageID)
	b = binary.AppendUvarint(b, uint64(len(job.Headers)))
	return append(codec.AppendHeaders(b, job.Headers), job.Payload...)
}

func decodeJob(fields []byte) (protocol.Job, error) {
	job, payload, ok := decodeJobHead(fields)
	if !ok || len(payload) == 0 {
		return protocol.Job{}, fmt.Errorf("%w: fields", errRecord)
	}
	job.Payload = slices.Clone(payload)
	return job, nil
}

// decodeJobHead decodes the id and the headers of a job, and returns the bytes that follow them.
func decodeJobHead(fields []byte) (job protocol.Job, rest []byte, ok bool) {
	r := newReader(fields)
	job.MessageID = r.Text()
	if n := r.Count(); n > 0 && n <= protocol.MaxHeaders {
		job.Headers = make(map[string]string, n)
		for range n {
			r.Header(job.Headers)
		}
	} else if n > protocol.MaxHeaders {
		r.Failed = true
	}
	return job, r.Rest, !r.Failed && job.MessageID != ""
}

// partKey is where a part of a job or of an attachment lives. The prefix of a job is its seqKey.
func partKey(prefix []byte, part int) []byte {
	return binary.BigEndian.AppendUint16(append(make([]byte, 0, len(prefix)+2), prefix...), uint16(part))
}

// encodeParts cuts fields into sealed records; the first says how many there are.
func encodeParts(prefix, fields []byte) [][]byte {
	count := (len(fields) + partBytes - 1) / partBytes
	parts := make([][]byte, 0, count)
	for chunk := range slices.Chunk(fields, partBytes) {
		b := make([]byte, 0, binary.MaxVarintLen16+len(chunk)+4)
		if len(parts) == 0 {
			b = binary.AppendUvarint(b, uint64(count))
		}
		parts = append(parts, seal(partKey(prefix, len(parts)), append(b, chunk...)))
	}
	return parts
}

// decodeParts is the inverse of encodeParts. get returns nil for a missing record. If the first
// part is missing, the result is nil without an error.
func decodeParts(prefix []byte, get func(key []byte) []byte) (fields []byte, err error) {
	count := 1
	for part := 0; part < count; part++ {
		key := partKey(prefix, part)
		record := get(key)
		if record == nil && part == 0 {
			return nil, nil
		}
		chunk, err := unseal(key, record)
		if err != nil {
			return nil, fmt.Errorf("part %d: %w", part, err)
		}
		if part == 0 {
			r := newReader(chunk)
			count = r.Count()
			chunk = r.Rest
			if count < 1 || count > maxParts {
				return nil, fmt.Errorf("%w: %d parts", errRecord, count)
			}
			fields = make([]byte, 0, count*len(chunk))
		}
		fields = append(fields, chunk...)
	}
	return fields, nil
}

// maxParts bounds what a damaged count can ask for.
const maxParts = (protocol.MaxPayloadBytes+protocol.MaxHeaderBytes)/partBytes + 2

// state is the one record that every commit rewrites.
type state struct {
	epoch  queue.Epoch
	cursor int64
	stored int64 // entries of status Stored
	dead   int64 // entries of status DeadLettered
	owner  string
	outcomes
}

// valid reports whether the counters are consistent.
func (s state) valid() bool {
	return s.cursor >= 0 && s.stored >= 0 && s.dead >= 0 && s.stored+s.dead <= s.cursor
}

func encodeState(key []byte, s state) []byte {
	b := appendState(nil, s)
	if s.outcomes != (outcomes{}) {
		b = appendOutcomes(b, s.outcomes)
	}
	return seal(key, b)
}

// appendState encodes all of a state but its outcomes.
func appendState(b []byte, s state) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(s.epoch))
	for _, n := range [...]int64{s.cursor, s.stored, s.dead} {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	return codec.AppendText(b, s.owner)
}

func (r *reader) state() state {
	return state{epoch: queue.Epoch(r.Int64()), cursor: r.Int64(), stored: r.Int64(), dead: r.Int64(), owner: r.Text()}
}

func decodeState(key, record []byte) (state, error) {
	fields, err := unseal(key, record)
	if err != nil {
		return state{}, err
	}
	r := newReader(fields)
	s := r.state()
	if len(r.Rest) > 0 {
		s.outcomes = r.outcomes()
	}
	if r.Failed || len(r.Rest) > 0 || !s.valid() {
		return state{}, fmt.Errorf("%w: fields", errRecord)
	}
	return s, nil
}

func encodeAudit(key []byte, line queue.AuditLine) []byte { return seal(key, appendAudit(nil, line)) }

// appendAudit encodes all of a line but its number.
func appendAudit(b []byte, line queue.AuditLine) []byte {
	b = codec.AppendTime(b, line.At)
	b = binary.BigEndian.AppendUint64(b, uint64(line.StoreSeq))
	for _, text := range [...]string{line.Action, line.MessageID, line.Text} {
		b = codec.AppendText(b, text)
	}
	return b
}

func (r *reader) audit() queue.AuditLine {
	line := queue.AuditLine{At: r.Time(), StoreSeq: r.Int64()}
	line.Action, line.MessageID, line.Text = r.Text(), r.Text(), r.Text()
	return line
}

func decodeAudit(key, record []byte) (queue.AuditLine, error) {
	fields, err := unseal(key, record)
	if err != nil {
		return queue.AuditLine{}, err
	}
	r := newReader(fields)
	line := r.audit()
	if r.Failed || len(r.Rest) > 0 || len(key) != 8 {
		return queue.AuditLine{}, fmt.Errorf("%w: fields", errRecord)
	}
	line.Number = binary.BigEndian.Uint64(key)
	return line, nil
}

// encodeJournal encodes the journal's layout and the mark up to which it is flushed.
func encodeJournal(key []byte, layout journalLayout, mark journalMark) []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(layout.half))
	b = append(b, layout.salt[:]...)
	b = binary.BigEndian.AppendUint64(b, mark.generation)
	return seal(key, binary.BigEndian.AppendUint64(b, mark.number))
}

func decodeJournal(key, record []byte) (layout journalLayout, mark journalMark, err error) {
	fields, err := unseal(key, record)
	if err != nil {
		return layout, mark, err
	}
	r := newReader(fields)
	layout.half = r.Int64()
	copy(layout.salt[:], r.Bytes(len(layout.salt)))
	mark = journalMark{generation: uint64(r.Int64()), number: uint64(r.Int64())}
	if r.Failed || len(r.Rest) > 0 || layout.half < minHalfBytes || layout.half > maxHalfBytes || layout.half%journalBlock != 0 {
		return layout, mark, fmt.Errorf("%w: fields", errRecord)
	}
	return layout, mark, nil
}
