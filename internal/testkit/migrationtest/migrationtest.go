// Package migrationtest has the content of a queue before and after its migration to format 6.
package migrationtest

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Contents is a snapshot in memory.
type Contents struct {
	Cursor    int64
	Records   []queue.Record
	Metadata  []queue.Metadata
	Results   []queue.StoredResult
	Callbacks []queue.Callback
}

// Read replaces the contents with those of a snapshot.
func (c *Contents) Read(s queue.Snapshot) error {
	*c = Contents{Cursor: s.Cursor}
	return errors.Join(collect(s.Records, &c.Records), collect(s.Metadata, &c.Metadata), collect(s.Results, &c.Results), collect(s.Callbacks, &c.Callbacks))
}

// Snapshot can be imported.
func (c *Contents) Snapshot() queue.Snapshot {
	return queue.Snapshot{
		Cursor: c.Cursor, LastCallback: c.Cursor,
		Records: stream(c.Records), Metadata: stream(c.Metadata), Results: stream(c.Results), Callbacks: stream(c.Callbacks),
	}
}

func collect[T any](values iter.Seq2[T, error], into *[]T) error {
	for value, err := range values {
		if err != nil {
			return err
		}
		*into = append(*into, value)
	}
	return nil
}

func stream[T any](values []T) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for _, value := range values {
			if !yield(value, nil) {
				return
			}
		}
	}
}

// Type is that of every job.
const Type = "mail"

// Start is when every job was stored.
var Start = time.Unix(1_700_000_000, 0).UTC()

func summaryKey(seq int64) string { return fmt.Sprintf("f/%016x", seq) }

// kind says what a job has. One that is not remembered has no record before the migration.
type kind struct {
	status                        string
	remembered, summary, callback bool
	bodyBytes                     int
}

var finishedTask = kind{status: queue.StatusConfirmed, remembered: true, summary: true, bodyBytes: 10}

var allKinds = []kind{
	{status: queue.StatusStored, remembered: true},
	{status: queue.StatusDeadLettered, remembered: true, callback: true},
	finishedTask,
	{status: queue.StatusConfirmed, remembered: true, summary: true, bodyBytes: 3000},
	{status: queue.StatusConfirmed, summary: true, callback: true, bodyBytes: 10},
	{status: queue.StatusConfirmed, bodyBytes: 10},
	{status: queue.StatusCancelled, remembered: true, summary: true},
	{status: queue.StatusCancelled, summary: true, callback: true},
}

// Jobs returns so many jobs of all kinds as release 0.7 exported them, and as a migrated queue must.
func Jobs(n int64) (before, after Contents) { return jobsOf(n, allKinds) }

// FinishedTasks is Jobs for successes with small results.
func FinishedTasks(n int64) (before, after Contents) { return jobsOf(n, []kind{finishedTask}) }

func jobsOf(n int64, kinds []kind) (before, after Contents) {
	eviction := queue.Metadata{Key: summaryKey(0), Value: []byte(`{"e":1}`)}
	before = Contents{Cursor: n, Metadata: []queue.Metadata{eviction}}
	after = Contents{Cursor: n, Metadata: []queue.Metadata{eviction}}
	for seq := int64(1); seq <= n; seq++ {
		kind, ref := kinds[(seq-1)%int64(len(kinds))], queue.JobRef{MessageID: fmt.Sprintf("%x", seq*2654435761%(1<<32)), StoreSeq: seq}
		ended := Start.Add(time.Duration(seq/100+2) * time.Second)
		r := queue.Record{JobRef: ref, Status: kind.status, Accepted: true, StoredAt: Start, Since: ended, Digest: queue.Digest{1}}
		if !r.Settled() {
			r.Headers, r.Payload = map[string]string{"ce-type": Type}, []byte("payload")
		}
		if kind.status == queue.StatusStored {
			r.Since = time.Time{}
		}
		if kind.remembered {
			r.History = []queue.Attempt{{Number: 1, StartedAt: Start, Worker: "w", Outcome: protocol.Nacked}}
			before.Records = append(before.Records, r)
		} else {
			r.Forgotten, r.Digest, r.StoredAt = true, queue.Digest{}, ended
		}
		if kind.summary {
			started := ended.Add(-time.Second)
			value := fmt.Appendf(nil, `{"id":%q,"t":%q,"w":"w","at":%d,"s":%d,"e":%d,"k":"key","a":2}`,
				ref.MessageID, Type, Start.UnixMicro(), started.UnixMicro(), ended.UnixMicro())
			before.Metadata = append(before.Metadata, queue.Metadata{Key: summaryKey(seq), Value: value})
			r.Type, r.Completion = Type, queue.Completion{Worker: "w", StartedAt: started, EndedAt: ended}
		}
		if kind.summary && r.Forgotten {
			r.StoredAt, r.Attempts, r.Schedule.Key = Start, 2, "key"
		}
		if kind.remembered || kind.bodyBytes > 0 {
			after.Records = append(after.Records, r)
		}
		if kind.bodyBytes > 0 {
			result := queue.StoredResult{JobRef: ref, Body: bytes.Repeat([]byte{byte(seq)}, kind.bodyBytes), Size: int64(kind.bodyBytes), StoredAt: ended}
			before.Results, after.Results = append(before.Results, result), append(after.Results, result)
		}
		if kind.callback {
			callback := queue.Callback{Number: seq, JobRef: ref, Status: kind.status, At: ended}
			before.Callbacks = append(before.Callbacks, callback)
			callback.Type = Type
			after.Callbacks = append(after.Callbacks, callback)
		}
	}
	return before, after
}
