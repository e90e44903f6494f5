// Package summaries remembers what a queue forgets about a finished job, such as its type. The latest
// summaries are in memory. Those of jobs with a result or a callback are also stored as the queue's
// metadata, which earlier releases ignore.
//
// Invariants:
//   - The built-in queues store a summary in the commit that ends its job. A full queue drops the
//     summary and not the outcome, so any summary can be missing.
//   - A summary is stale once its job has neither a result nor a pending callback, and a sweep then
//     removes it.
//   - Memory use does not depend on the number of stored summaries.
package summaries

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Summary describes a finished job. Its JSON form is stored, with short names because each job has one.
type Summary struct {
	Seq    int64  `json:"-"`
	ID     string `json:"id"`
	Type   string `json:"t,omitzero"`
	Worker string `json:"w,omitzero"`
	// StartedAt and EndedAt are those of the successful attempt.
	StoredAt  Time `json:"at,omitzero"`
	StartedAt Time `json:"s,omitzero"`
	EndedAt   Time `json:"e,omitzero"`

	// Only a stored summary has these.
	Key          string            `json:"k,omitzero"`
	Priority     protocol.Priority `json:"p,omitzero"`
	Attempts     int               `json:"a,omitzero"`
	PayloadBytes int               `json:"b,omitzero"`
}

// Time is in Unix microseconds, or 0 if it is unknown.
type Time int64

// TimeOf converts a time that is not zero.
func TimeOf(t time.Time) Time { return Time(t.UnixMicro()) }

// Time returns the zero time for an unknown one.
func (t Time) Time() time.Time {
	if t == 0 {
		return time.Time{}
	}
	return time.UnixMicro(int64(t)).UTC()
}

// Ref identifies the job.
func (s *Summary) Ref() queue.JobRef { return queue.JobRef{MessageID: s.ID, StoreSeq: s.Seq} }

// Info returns what the queue knew about a confirmed job before it forgot the id.
func (s *Summary) Info() queue.JobInfo {
	return queue.JobInfo{
		Status: queue.StatusConfirmed,
		JobRef: s.Ref(), Accepted: true, Attempts: s.Attempts, PayloadBytes: s.PayloadBytes, StoredAt: s.StoredAt.Time(),
		Schedule: protocol.Schedule{Key: s.Key, Priority: s.Priority},
	}
}

func (s *Summary) addRow(row *queue.Row) {
	s.Key = row.Schedule.Key
	s.Priority = row.Schedule.Priority
	s.Attempts = row.Attempts
	s.PayloadBytes = row.PayloadBytes
	if !row.StoredAt.IsZero() {
		s.StoredAt = TimeOf(row.StoredAt)
	}
}

// keyPrefix stands for "finished". The keys are in store order.
const keyPrefix = "f/"

func keyOf(seq int64) string { return fmt.Sprintf("%s%016x", keyPrefix, max(seq, 0)) }

func seqOf(key string) int64 {
	seq, _ := strconv.ParseInt(strings.TrimPrefix(key, keyPrefix), 16, 64)
	return seq
}

func (s *Summary) encode() queue.Metadata {
	value, _ := json.Marshal(s, jsontext.AllowInvalidUTF8(true)) // no field can fail
	return queue.Metadata{Key: keyOf(s.Seq), Value: value}
}

// decode returns a summary without an ID if the value is absent or damaged.
func decode(m queue.Metadata) (s Summary) {
	if m.Value != nil && json.Unmarshal(m.Value, &s) != nil {
		s = Summary{}
	}
	s.Seq = seqOf(m.Key)
	return s
}
