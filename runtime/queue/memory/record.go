package memory

import (
	"bytes"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// record is an entry with the bytes of its job, which it owns. These are empty once the job is settled.
type record struct {
	ledger.Entry
	headers []string // keys and values in turn
	payload []byte
}

// Up to maxSpare released records are reused, each with a payload buffer of up to maxSpareBytes.
const (
	maxSpare      = 1024
	maxSpareBytes = 4096
)

// newRecord returns an empty record, reusing a spare one if possible.
func (t *table) newRecord() *record {
	n := len(t.spare)
	if n == 0 {
		return &record{}
	}
	r := t.spare[n-1]
	t.spare = t.spare[:n-1]
	return r
}

// release keeps an unreferenced record for reuse.
func (t *table) release(r *record) {
	if len(t.spare) < maxSpare && cap(r.payload) <= maxSpareBytes {
		clear(r.headers)
		*r = record{headers: r.headers[:0], payload: r.payload[:0]}
		t.spare = append(t.spare, r)
	}
}

// setJob copies a job into an empty record. It drops oversized buffers, which a small job could
// otherwise pin for a long time.
func (r *record) setJob(job *protocol.Job) {
	if cap(r.payload) > 2*len(job.Payload) {
		r.payload = nil
	}
	if cap(r.headers) > 4*len(job.Headers) {
		r.headers = nil
	}
	r.payload = append(r.payload, job.Payload...)
	for key, value := range job.Headers {
		r.headers = append(r.headers, key, value)
	}
}

// clearJob frees the headers and the payload.
func (r *record) clearJob() { r.headers, r.payload = nil, nil }

// job returns a copy of the job.
func (r *record) job() protocol.Job {
	job := protocol.Job{MessageID: r.MessageID, Payload: bytes.Clone(r.payload)}
	if len(r.headers) > 0 {
		job.Headers = make(map[string]string, len(r.headers)/2)
		for i := 0; i < len(r.headers); i += 2 {
			job.Headers[r.headers[i]] = r.headers[i+1]
		}
	}
	return job
}
