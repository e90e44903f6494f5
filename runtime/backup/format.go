// Package backup reads and writes queue exports. docs/reference/export-format.md specifies the format.
//
// Invariants:
//   - Memory use depends on the largest job, not on the number of jobs.
//   - The checksum is written only after the whole snapshot was read without an error.
//   - The last values of an export, of whatever kind, end without an error only if its checksum is
//     right.
package backup

import (
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// MediaType is the content type of an export.
const MediaType = "application/vnd.workpulling.export"

const (
	formatName    = "workpulling-queue-export"
	formatVersion = 1
	// featureJobs stands for the members and lines that came with job options and results. The header
	// is written before the jobs are known, so every export names it.
	featureJobs = "job-features"

	// maxLineBytes has room for the largest payload and checkpoint in base64, and all other members.
	maxLineBytes = (protocol.MaxPayloadBytes+protocol.MaxCheckpointBytes)/3*4 + 1<<20
	// maxLineTokens bounds every list and map of a line, also in unknown members. The largest job
	// has about 400 JSON tokens, and a full line of metadata 6,000.
	maxLineTokens = 10_000

	bufferBytes = 256 << 10
)

// ErrInvalid is wrapped by every error about the content of an export.
var ErrInvalid = errors.New("invalid export")

// Origin says of which flow and when an export was taken. Import does not depend on it.
type Origin struct {
	Flow      string    `json:"flow,omitzero"`
	CreatedAt time.Time `json:"createdAt"`
}

// header is the first line.
type header struct {
	Format  string `json:"format"`
	Version int    `json:"version"`
	// Requires names features that a reader must not ignore.
	Requires []string `json:"requires,omitempty"`
	Origin
	Cursor       int64 `json:"cursor"`
	LastCallback int64 `json:"lastCallback,omitzero"`
}

// line is any later line. Exactly one member is set, not counting a Result beside Metadata.
type line struct {
	Audit    *auditLine      `json:"audit,omitzero"`
	Job      *jobLine        `json:"job,omitzero"`
	Result   *resultLine     `json:"result,omitzero"`
	Metadata []metadataEntry `json:"metadata,omitempty"`
	Callback *callbackLine   `json:"callback,omitzero"`
	End      *endLine        `json:"end,omitzero"`
	// Error takes the place of End if the queue could not be read.
	Error string `json:"error,omitzero"`
}

// section returns the position of the line's member in the order of an export, and how many are set.
func (l *line) section() (position, members int) {
	metadata := len(l.Metadata) > 0
	for i, set := range [...]bool{l.Audit != nil, l.Job != nil, metadata, l.Result != nil && !metadata, l.Callback != nil, l.End != nil} {
		if set {
			position, members = i, members+1
		}
	}
	return position, members
}

type auditLine struct {
	Number   uint64    `json:"number"`
	At       time.Time `json:"at"`
	Action   string    `json:"action"`
	Sequence int64     `json:"sequence"`
	ID       string    `json:"id"`
	Text     string    `json:"text,omitzero"`
}

type endLine struct {
	SHA256 string `json:"sha256"`
}

// Counts are the records of a snapshot by kind.
type Counts struct {
	Pending       int64 `json:"pending"`
	DeadLetters   int64 `json:"deadLetters"`
	RememberedIDs int64 `json:"rememberedIds"`
	// Damaged counts the dead letters whose payload is lost.
	Damaged int64 `json:"damaged"`
	Results int64 `json:"results,omitzero"`
	// DamagedResults counts the results whose body is lost.
	DamagedResults int64 `json:"damagedResults,omitzero"`
	Callbacks      int64 `json:"callbacks,omitzero"`
	// DamagedMetadata counts the records of batches, schedules and tasks whose value is lost.
	DamagedMetadata int64 `json:"damagedMetadata,omitzero"`
}

func (c Counts) String() string {
	text := fmt.Sprintf("%d pending, %d dead-lettered, %d remembered", c.Pending, c.DeadLetters, c.RememberedIDs)
	if c.Results+c.Callbacks > 0 {
		text += fmt.Sprintf(", %d results, %d undelivered callbacks", c.Results, c.Callbacks)
	}
	if c.DamagedResults > 0 {
		text += fmt.Sprintf("; the bodies of %d of the results are lost to damage", c.DamagedResults)
	}
	if c.DamagedMetadata > 0 {
		text += fmt.Sprintf("; %d of the records of batches, schedules and tasks are lost to damage", c.DamagedMetadata)
	}
	if c.Damaged > 0 {
		text += fmt.Sprintf("; the payloads of %d of the dead letters are lost to damage", c.Damaged)
	}
	return text
}

// Track returns a snapshot that is counted as it is read.
func (c *Counts) Track(s queue.Snapshot) queue.Snapshot {
	s.Records = Observe(s.Records, c.add)
	s.Metadata = Observe(s.Metadata, func(m *queue.Metadata) {
		if m.Damaged {
			c.DamagedMetadata++
		}
	})
	s.Results = Observe(s.Results, func(r *queue.StoredResult) {
		if c.Results++; r.Omitted == queue.OmittedDamaged {
			c.DamagedResults++
		}
	})
	s.Callbacks = Observe(s.Callbacks, func(*queue.Callback) { c.Callbacks++ })
	return s
}

func (c *Counts) add(r *queue.Record) {
	switch {
	case r.Forgotten: // it counts as a result
	case r.Settled():
		c.RememberedIDs++
	case r.Status == queue.StatusStored:
		c.Pending++
	default:
		c.DeadLetters++
	}
	if r.Damaged() {
		c.Damaged++
	}
}

// Observe shows each value to visit as it is read. values may be nil.
func Observe[T any](values iter.Seq2[T, error], visit func(*T)) iter.Seq2[T, error] {
	if values == nil {
		return nil
	}
	return func(yield func(T, error) bool) {
		for value, err := range values {
			if err == nil {
				visit(&value)
			}
			if !yield(value, err) {
				return
			}
		}
	}
}

// each calls do for every value until the first error. values may be nil.
func each[T any](values iter.Seq2[T, error], do func(*T) error) error {
	if values == nil {
		return nil
	}
	for value, err := range values {
		if err != nil {
			return err
		}
		if err := do(&value); err != nil {
			return err
		}
	}
	return nil
}

func ignore[T any](*T) error { return nil }

// Verify reads a snapshot to its end and returns its error, if any.
func Verify(s queue.Snapshot) error {
	if err := each(s.Records, ignore); err != nil {
		return err
	}
	if err := each(s.Metadata, ignore); err != nil {
		return err
	}
	if err := each(s.Results, ignore); err != nil {
		return err
	}
	return each(s.Callbacks, ignore)
}
