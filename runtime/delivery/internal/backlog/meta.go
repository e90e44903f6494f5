package backlog

import (
	"encoding/binary"
	"time"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// Meta is what the backlog knows about every job, packed or not. This file holds both its sources
// and its packed form.
type Meta struct {
	Seq  int64 // store sequence
	Size int32 // payload bytes
	Type schedule.TypeHash
	// Attempts counts the tries that failed, Uncounted the deliveries that used no attempt.
	Attempts, Uncounted int32
	// Reloaded is set if the job was found in the queue, so it may have been dispatched before.
	Reloaded bool
	// Retrying is set once a try has failed, even if that used no attempt. A load knows it only from the counters.
	Retrying bool

	// A job with any of these options is never in a Packed.
	Priority protocol.Priority
	Key      protocol.KeyHash
	Place    int64 // see protocol.Schedule
	Guards   schedule.Guards
	// Expires is a wall time in Unix nanoseconds, or 0. Unless retries expire too, it is cleared by
	// the first counted attempt, or by a try that a drain ends.
	Expires int64
	// Wait is the reason for the job's latest delay. A job in a Packed has no delay, and loses it.
	Wait waits.Reason
	// Role matters only with a Guards.Name.
	Role schedule.Role
}

// HasOptions reports whether the job has a priority, a key, a place, an expiry or Guards.
func (m *Meta) HasOptions() bool {
	return m.Ranked() || m.Expires != 0 || m.Place != 0 || m.Guards.Name != 0
}

// SetOptions copies the options of a schedule, except for its NotBefore.
func (m *Meta) SetOptions(s *protocol.Schedule) {
	m.Priority = s.Priority
	m.Key = protocol.HashKey(s.Key)
	m.Place = s.Place
	m.Guards.Name = s.Unique
	m.Expires = UnixNano(s.Expires)
	if s.Held {
		m.hold(s)
	}
}

// Tried reports whether a delivery of the job has ended without settling it.
func (m *Meta) Tried() bool { return m.Retrying || m.Attempts > 0 || m.Uncounted > 0 }

// Ranked reports whether the job has a priority, a key or a limited task.
func (m *Meta) Ranked() bool {
	return m.Key != 0 || m.Priority != protocol.PriorityNormal || m.Guards.Task != 0
}

// totals are what some jobs add to Counts.Bytes and Counts.Retrying.
type totals struct {
	bytes    int64
	retrying int
}

// add counts a job in if sign is 1, and out if it is -1.
func (t *totals) add(m *Meta, sign int) {
	t.bytes += int64(sign) * int64(m.Size)
	if m.Retrying {
		t.retrying += sign
	}
}

// EndExpiryOfRetry clears the expiry of a job that has used an attempt, unless retries expire too.
func (m *Meta) EndExpiryOfRetry(expireRetries bool) {
	if m.Attempts > 0 && !expireRetries {
		m.Expires = 0
	}
}

// UnixNano returns 0 for the zero time, and a positive number for any other.
func UnixNano(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return max(1, int64(t.Sub(time.Unix(0, 0)))) // Sub saturates
}

// HashType returns the hash of a job's type. Unlike a table of names, it needs no bound on their number.
func HashType(name string) schedule.TypeHash {
	if name == "" || name == cloudevents.DefaultType {
		return 0
	}
	return max(1, schedule.TypeHash(hash32(cloudevents.Clip(name))))
}

// MetaOfRow describes a job that was loaded from the queue or redriven.
func MetaOfRow(row queue.Row) Meta {
	m := Meta{
		Seq: row.StoreSeq, Size: int32(row.PayloadBytes), Type: HashType(row.Type),
		Attempts: int32(row.Attempts), Uncounted: int32(row.Uncounted), Reloaded: true,
		Wait: waits.StartTime,
	}
	if row.Attempts > 0 || row.Uncounted > 0 {
		m.Retrying = true
		m.Wait = waits.Backoff
	}
	m.SetOptions(&row.Schedule)
	m.Role = RoleOf(protocol.IsFailureJob(row.MessageID), row.LegacyName)
	return m
}

// MetaOfStored describes a job that was just submitted and stored.
func MetaOfStored(job protocol.Job, result queue.StoreResult) Meta {
	return Meta{
		Seq: result.StoreSeq, Size: int32(len(job.Payload)), Type: HashType(cloudevents.TypeOf(job.Headers)),
		Reloaded: result.Verdict != protocol.StoredNew, Wait: waits.StartTime,
		Role: RoleOf(protocol.IsFailureJob(job.MessageID), false),
	}
}

// RoleOf returns the role of a job or a dead letter.
func RoleOf(failureJob, legacy bool) schedule.Role {
	switch {
	case failureJob:
		return schedule.FailureJob
	case legacy:
		return schedule.Legacy
	}
	return schedule.Call
}

// Flags in the low bits of the packed size. Optional fields take no room unless their flag is set.
const (
	flagReloaded = 1 << iota
	flagRetrying
	flagCounters
	flagType
	flagBits = iota
)

// appendTo packs m as uvarints. The sequence is stored as its distance from prev.
func (m *Meta) appendTo(buf []byte, prev int64) []byte {
	word := uint64(m.Size) << flagBits
	if m.Reloaded {
		word |= flagReloaded
	}
	if m.Retrying {
		word |= flagRetrying
	}
	if m.Attempts != 0 || m.Uncounted != 0 {
		word |= flagCounters
	}
	if m.Type != 0 {
		word |= flagType
	}
	buf = binary.AppendUvarint(buf, uint64(m.Seq-prev))
	buf = binary.AppendUvarint(buf, word)
	if word&flagCounters != 0 {
		buf = binary.AppendUvarint(buf, uint64(m.Attempts))
		buf = binary.AppendUvarint(buf, uint64(m.Uncounted))
	}
	if word&flagType != 0 {
		buf = binary.AppendUvarint(buf, uint64(m.Type))
	}
	return buf
}

// readFrom unpacks into a zero Meta what appendTo wrote, and returns the rest of buf.
func (m *Meta) readFrom(buf []byte, prev int64) []byte {
	next := func() uint64 {
		n, size := binary.Uvarint(buf)
		buf = buf[size:]
		return n
	}
	m.Seq = prev + int64(next())
	word := next()
	m.Size = int32(word >> flagBits)
	m.Reloaded = word&flagReloaded != 0
	m.Retrying = word&flagRetrying != 0
	if word&flagCounters != 0 {
		m.Attempts, m.Uncounted = int32(next()), int32(next())
	}
	if word&flagType != 0 {
		m.Type = schedule.TypeHash(next())
	}
	return buf
}
