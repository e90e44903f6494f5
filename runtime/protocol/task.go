package protocol

import (
	"encoding/json/v2"
	"fmt"
	"math"
	"slices"
)

// Bounds of a TaskTable.
const (
	MaxLimitedTasks   = 255
	MaxTaskTableBytes = 64 << 10
)

// Task is what a worker declares about the jobs of one CloudEvents type. A zero field sets no limit.
type Task struct {
	Name string `json:"name"`
	// Concurrency is the most jobs that run at once in the whole flow.
	Concurrency int `json:"concurrency,omitzero"`
	// Per names a member of the payload's JSON object. Concurrency then counts for each PerValue.
	Per             string  `json:"per,omitzero"`
	StartsPerSecond float64 `json:"startsPerSecond,omitzero"`
	// OnFailure names the task that receives a copy of each job that becomes a dead letter.
	OnFailure string `json:"onFailure,omitzero"`
	// Attempts lowers the flow's limit, also for a job whose worker is lost. With 1, a job starts only once.
	Attempts int `json:"attempts,omitzero"`
	// Parameters is nil if the worker does not know them.
	Parameters *Parameters `json:"parameters,omitzero"`
}

// Limited reports whether the task has a limit on its starts.
func (t Task) Limited() bool { return t.Concurrency > 0 || t.StartsPerSecond > 0 }

// NeedsProducer reports whether the task declares something that only the producer can carry out. Its
// jobs must not run without Delivery.Limited.
func (t Task) NeedsProducer() bool { return t.Limited() || t.OnFailure != "" }

// Validate returns an error that wraps ErrInvalid unless a producer can apply the declaration.
func (t Task) Validate() error {
	if err := CheckID("the name of a task", t.Name); err != nil {
		return err
	}
	switch {
	case t.Concurrency < 0 || t.Concurrency > math.MaxInt32:
		return t.invalid("has the concurrency %d; use a positive number", t.Concurrency)
	case t.StartsPerSecond < 0 || math.IsNaN(t.StartsPerSecond) || math.IsInf(t.StartsPerSecond, 0):
		return t.invalid("has a rate of %v starts a second; use a positive number", t.StartsPerSecond)
	case t.Attempts < 0:
		return t.invalid("has %d attempts; use a positive number", t.Attempts)
	case t.Per != "" && t.Concurrency == 0:
		return t.invalid("has per without a concurrency; a rate always covers the whole task")
	case t.OnFailure == t.Name:
		return t.invalid("is its own failure task; name another")
	case t.OnFailure != "":
		return CheckID("the name of a failure task", t.OnFailure)
	}
	return nil
}

func (t Task) invalid(format string, args ...any) error {
	return fmt.Errorf("%w: task %q %s", ErrInvalid, t.Name, fmt.Sprintf(format, args...))
}

// TaskTable lists a worker's tasks. It has one JSON form: between an app and its sidecar, on the wire
// and in the queue. A table is never changed once it is passed on.
type TaskTable struct {
	Tasks []Task `json:"tasks"`
	// Others says that jobs of further types may be handled too.
	Others bool `json:"others,omitzero"`
}

// ParseTaskTable decodes and validates a table. It ignores the members of later releases.
func ParseTaskTable(text []byte) (*TaskTable, error) {
	if len(text) > MaxTaskTableBytes {
		return nil, errTaskTableSize
	}
	var table TaskTable
	if err := json.Unmarshal(text, &table); err != nil {
		return nil, fmt.Errorf("%w: the table of tasks: %w", ErrInvalid, err)
	}
	fitted := table.WithinLimit() // its own JSON can be longer than the text
	if err := fitted.Validate(); err != nil {
		return nil, err
	}
	return fitted, nil
}

var errTaskTableSize = fmt.Errorf("%w: the table of tasks has more than %d KiB; split the app into several flows", ErrInvalid, MaxTaskTableBytes>>10)

// JSON returns the form that ParseTaskTable reads, or nil for a nil table. The table must be valid.
func (t *TaskTable) JSON() []byte {
	if t == nil {
		return nil
	}
	text, _ := json.Marshal(t) // only an invalid name or rate has no JSON form
	return text
}

// Validate returns an error that wraps ErrInvalid unless a producer can apply the table. A nil table is valid.
func (t *TaskTable) Validate() error {
	if t == nil {
		return nil
	}
	names, limited := map[string]bool{}, 0
	for _, task := range t.Tasks {
		if err := task.Validate(); err != nil {
			return err
		}
		if names[task.Name] {
			return task.invalid("is listed twice")
		}
		names[task.Name] = true
		if task.Limited() {
			limited++
		}
	}
	if limited > MaxLimitedTasks {
		return fmt.Errorf("%w: %d tasks have limits, and a flow allows %d; split the app into several flows", ErrInvalid, limited, MaxLimitedTasks)
	}
	if len(t.JSON()) > MaxTaskTableBytes {
		return errTaskTableSize
	}
	return nil
}

// All returns the tasks of a table that may be nil.
func (t *TaskTable) All() []Task {
	if t == nil {
		return nil
	}
	return t.Tasks
}

// Equal reports whether two tables, which may be nil, list the same tasks in the same order.
func (t *TaskTable) Equal(other *TaskTable) bool {
	if t == nil || other == nil {
		return t == other
	}
	return t.Others == other.Others && slices.EqualFunc(t.Tasks, other.Tasks, func(a, b Task) bool {
		return a.WithoutParameters() == b.WithoutParameters() && a.Parameters.equal(b.Parameters)
	})
}

// Lacks reports whether it is certain that no worker has a task. That is never so for a nil table.
func (t *TaskTable) Lacks(name string) bool {
	return t != nil && !t.Others && !slices.ContainsFunc(t.Tasks, func(task Task) bool { return task.Name == name })
}
