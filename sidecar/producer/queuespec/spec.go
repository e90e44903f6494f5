// Package queuespec turns the description of a flow's queue into a back-end. The producer sidecar,
// its administrative commands and the CLI all go through it, so they agree on a queue's identity.
package queuespec

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/local"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/runtime/queue/postgres"
)

// Values of Spec.Type, as in a flow's spec.queue.type.
const (
	Local      = "Local"
	Memory     = "Memory"
	PostgreSQL = "PostgreSQL"
)

// Spec describes the queue of one flow.
type Spec struct {
	Type    string
	Flow    queue.FlowName
	FlowUID string
	// QueueID is set if the flow adopts a queue that it did not create.
	QueueID             string
	DeduplicationWindow time.Duration

	// Dir holds a Local queue, and Holder names this process to others that find it locked.
	Dir, Holder string
	// MemoryBytes bounds the heap of a Local queue; 0 means no bound.
	MemoryBytes int64
	// LossFile counts the jobs of a Memory queue.
	LossFile string
	// ConnString leads to a PostgreSQL queue.
	ConnString string

	// Guard and BeforeCreate are optional; see postgres.Options. A Local queue uses only Guard.
	Guard        queue.PositionGuard
	BeforeCreate func() error
}

// ID returns the id that the queue is stored under.
func (s Spec) ID() string { return cmp.Or(s.QueueID, s.FlowUID) }

// Open opens the queue, and creates it if needed.
func (s Spec) Open(ctx context.Context) (queue.FeatureQueue, error) {
	switch s.Type {
	case Local:
		return opened(local.Open(ctx, s.localOptions()))
	case Memory:
		return opened(memory.New(memory.Options{DeduplicationWindow: s.DeduplicationWindow, LossFile: s.LossFile}))
	case PostgreSQL:
		return opened(postgres.New(ctx, s.PostgreSQLOptions()))
	}
	return nil, fmt.Errorf("queue type %q is not known", s.Type)
}

// opened keeps a back-end's nil pointer out of the interface.
func opened(q queue.FeatureQueue, err error) (queue.FeatureQueue, error) {
	if err != nil {
		return nil, err
	}
	return q, nil
}

// Export reads a snapshot without opening the queue for writing. It returns local.ErrLocked for a
// Local queue that a producer has open.
func (s Spec) Export(ctx context.Context, read func(queue.Snapshot) error) error {
	switch s.Type {
	case Local:
		return local.Export(ctx, s.localOptions(), read)
	case PostgreSQL:
		return postgres.Export(ctx, s.PostgreSQLOptions(), read)
	}
	return fmt.Errorf("%w: exporting a %s queue", errors.ErrUnsupported, s.Type)
}

// Import opens the queue, fills it from a snapshot and closes it.
func (s Spec) Import(ctx context.Context, snapshot queue.Snapshot) error {
	q, err := s.Open(ctx)
	if err != nil {
		return err
	}
	err = fmt.Errorf("%w: importing into a %s queue", errors.ErrUnsupported, s.Type)
	if importer, ok := q.(queue.Importer); ok {
		err = importer.Import(ctx, snapshot, nil)
	}
	return errors.Join(err, q.Close())
}

func (s Spec) localOptions() local.Options {
	return local.Options{
		Dir: s.Dir, FlowUID: s.ID(), Flow: s.Flow, DeduplicationWindow: s.DeduplicationWindow, Holder: s.Holder,
		MemoryBytes: s.MemoryBytes, Guard: s.Guard,
	}
}

// PostgreSQLOptions returns what the functions of package postgres take.
func (s Spec) PostgreSQLOptions() postgres.Options {
	return postgres.Options{
		ConnString: s.ConnString, DeduplicationWindow: s.DeduplicationWindow,
		FlowUID: s.ID(), Flow: s.Flow, Adopt: s.ID() != s.FlowUID, Guard: s.Guard, BeforeCreate: s.BeforeCreate,
	}
}

// ErrEmptyConnString is returned by ReadConnString for a file with nothing but white space.
var ErrEmptyConnString = errors.New("the file of the connection string is empty")

// ReadConnString reads a connection string from a file, such as a key of a mounted Secret.
func ReadConnString(file string) (string, error) {
	raw, err := os.ReadFile(file)
	if err != nil {
		return "", fmt.Errorf("reading the connection string: %w", err)
	}
	dsn := strings.TrimSpace(string(raw))
	if dsn == "" {
		return "", ErrEmptyConnString
	}
	return dsn, nil
}
