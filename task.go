package workpulling

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"uuid"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Task is a named function that runs as a job. Its input travels as JSON. Use struct{} for no input or result.
type Task[In, Out any] struct {
	name, id string
	function func(context.Context, In) (Out, error)
	limits   delivery.TaskLimits
	declared protocol.Task

	transactional bool
}

// TaskOptions are a task's limits. Zero keeps the flow's or worker's value. Durations are 1 ms to 24 h.
type TaskOptions struct {
	// Attempts can only lower the flow's limit. With 1, a job starts once, unless it delays itself or is redriven.
	// Timeout replaces the worker's, but a shutdown does not wait for a longer one.
	// After Timeout, ctx.Err() is context.DeadlineExceeded. ctx has no deadline, because [ExtendTimeout] can move it.
	Attempts int
	Timeout  time.Duration
	// InitialBackoff and MaxBackoff are the first and the longest pause before a retry.
	InitialBackoff, MaxBackoff time.Duration

	// Concurrency is the most jobs of the task that run at once, on all workers of the flow. With Per, the JSON
	// name of a top-level field of the input, it counts for each value of that field.
	Concurrency int
	Per         string
	// Rate spaces the task's starts evenly in the whole flow. Write it like "2/s", "100/m", "1000/h" or "5/d".
	Rate string
	// OnFailure runs once for each job that becomes a dead letter, also after a timeout, a crash or an expiry. It gets the
	// job's input, so it must take the same type, json.RawMessage or any. [CurrentJob] has the [JobFailure].
	OnFailure AnyTask
	// Transactional lets a call with a UniqueName use [InTx], and makes it ErrInvalid with a Client, where it
	// could overtake the call of an earlier transaction.
	Transactional bool
}

// NewTask defines a task, whose function ends its job as a [Handler] does. A program that only submits
// the task can pass a nil function. NewTask panics if the name, a type or an option is invalid.
func NewTask[In, Out any](name string, function func(context.Context, In) (Out, error), options ...TaskOptions) Task[In, Out] {
	if protocol.CheckID("name", name) != nil || name != strings.TrimSpace(name) || name == cloudevents.DefaultType {
		panic(fmt.Sprintf("workpulling: %q cannot be the name of a task; use up to 256 bytes of printable text", name))
	}
	if losesAllFields[In]() || losesAllFields[Out]() {
		panic(fmt.Sprintf("workpulling: the input or result of task %q would arrive empty; export the fields of its struct", name))
	}
	o := optional(options)
	valid := func(d time.Duration) bool { return d == 0 || time.Millisecond <= d && d <= 24*time.Hour }
	ordered := o.MaxBackoff == 0 || o.InitialBackoff <= o.MaxBackoff
	if o.Attempts < 0 || !valid(o.Timeout) || !valid(o.InitialBackoff) || !valid(o.MaxBackoff) || !ordered {
		panic(fmt.Sprintf("workpulling: task %q has %+v; it needs Attempts >= 0, durations of 1ms to 24h, and InitialBackoff <= MaxBackoff", name, o))
	}
	declared, err := declare[In](name, o)
	if err != nil {
		panic("workpulling: " + err.Error())
	}
	return Task[In, Out]{name: name, function: function, declared: declared, transactional: o.Transactional, limits: delivery.TaskLimits{
		MaxAttempts: int32(min(o.Attempts, maxAttempts)), Timeout: o.Timeout, Backoff: protocol.Backoff{Initial: o.InitialBackoff, Max: o.MaxBackoff},
	}}
}

// optional returns a function's optional last argument.
func optional[T any](options []T) (value T) {
	if len(options) > 1 {
		panic(fmt.Sprintf("workpulling: pass at most one %T", value))
	} else if len(options) == 1 {
		value = options[0]
	}
	return value
}

// WithFunc returns a copy of the task with this function. Use it in the call of [Tasks] if the function
// is a method, or refers to its own task, which in NewTask would be an initialization cycle.
func (t Task[In, Out]) WithFunc(function func(context.Context, In) (Out, error)) Task[In, Out] {
	t.function = function
	return t
}

// WithID returns a copy of the task whose job has this ID instead of a new one.
func (t Task[In, Out]) WithID(id string) Task[In, Out] {
	t.id = id
	return t
}

// Job returns the job that Submit would store, for [RunJob] or SubmitBatch.
func (t Task[In, Out]) Job(in In, options ...JobOptions) (Job, error) {
	payload, err := encodeInput(in)
	if err != nil {
		return Job{}, fmt.Errorf("%w: the input of task %q: %w", ErrInvalid, t.name, err)
	}
	if t.id != "" && optional(options).isUnique() {
		return Job{}, fmt.Errorf("%w: task %q has both an ID and Unique or UniqueName; an ID would drop later calls, so remove WithID", ErrInvalid, t.name)
	}
	if t.id == "" {
		t.id = uuid.NewV7().String() // IDs that rise with the time share the pages of a queue's index
	}
	headers := map[string]string{cloudevents.TypeHeader: t.name, protocol.HeaderContentType: jsonType}
	return Job{ID: t.id, Headers: headers, Payload: payload, Options: optional(options), Transactional: t.transactional}, nil
}

// AnyTask is a [Task] with any input and result.
type AnyTask interface {
	definition() taskDefinition
}

// taskDefinition is a task without its type parameters.
type taskDefinition struct {
	protocol.Task
	input   reflect.Type
	handler Handler // nil without a function
}

func (t Task[In, Out]) definition() taskDefinition {
	definition := taskDefinition{Task: t.declared, input: reflect.TypeFor[In]()}
	if t.function != nil {
		definition.handler = t.handle
	}
	return definition
}

// Tasks returns a handler for Serve or a Worker, which runs the task that each job names. It delays the
// jobs of other tasks, which a newer worker may have. It panics if a name repeats, a function is nil, or
// a task's OnFailure is not among the tasks.
//
// The worker announces the tasks to its producers as it starts. If your code wraps the handler, it does so
// when the first job reaches the handler, whose context must be derived from the wrapper's.
func Tasks(tasks ...AnyTask) Handler {
	set := &taskSet{byName: map[string]taskDefinition{}}
	for _, task := range tasks {
		definition := task.definition()
		if _, repeats := set.byName[definition.Name]; repeats {
			panic(fmt.Sprintf("workpulling: two tasks have the name %q; rename one", definition.Name))
		}
		if definition.handler == nil {
			panic(fmt.Sprintf("workpulling: task %q has no function; give it one with WithFunc", definition.Name))
		}
		set.byName[definition.Name] = definition
		set.declared = append(set.declared, definition.Task)
	}
	for _, task := range set.declared {
		if _, found := set.byName[task.OnFailure]; task.OnFailure != "" && !found {
			panic(fmt.Sprintf("workpulling: task %q has the failure task %q; pass that to Tasks too", task.Name, task.OnFailure))
		}
	}
	if err := (&protocol.TaskTable{Tasks: set.declared, Others: true}).WithinLimit().Validate(); err != nil {
		panic("workpulling: " + err.Error())
	}
	return set.handle
}

// taskSet is the tasks of one call of Tasks.
type taskSet struct {
	byName   map[string]taskDefinition
	declared []protocol.Task
	// addedTo saves later jobs of the same worker the comparison with its table.
	addedTo atomic.Pointer[taskTable]
}

func (s *taskSet) handle(ctx context.Context, d Delivery) error {
	var view producerView
	if call, ok := ctx.Value(handlerCallKey{}).(*handlerCall); ok {
		view = call.view
	}
	hasProducer := view.tasks != nil
	if hasProducer && s.addedTo.Load() != view.tasks {
		if err := view.tasks.add(s.declared); err != nil {
			return RetryAfter(5*time.Second, err)
		}
		s.addedTo.Store(view.tasks)
	}
	name := cloudevents.TypeOf(d.Headers)
	task, found := s.byName[name]
	switch {
	case name == "":
		return Reject(errors.New("the job names no task; submit it with the task's Submit, or add --type TASK to the command"))
	case !found:
		return awaitRollout(fmt.Sprintf("this worker has no task %.100q", name))
	case hasProducer && !view.applies(task.Task):
		return view.tasks.awaitLimits(name)
	case hasProducer && task.Attempts == 1 && view.applied == 0:
		view.tasks.warnOfRepeats(name)
	}
	return task.handler(ctx, d)
}

func awaitRollout(cause string) error {
	return RetryAfter(5*time.Second, errors.New(cause+"; the job waits for a worker that has it"))
}

func (t Task[In, Out]) handle(ctx context.Context, d Delivery) error {
	if t.limits != (delivery.TaskLimits{}) {
		attemptOf(ctx).DeclareLimits(t.limits)
	}
	if t.limits.Timeout > 0 {
		ctx = withTimeoutError(ctx)
	}
	if t.limits.MaxAttempts > 0 && d.Attempt >= int(t.limits.MaxAttempts) {
		d.LastAttempt = true
	}
	if call, ok := ctx.Value(handlerCallKey{}).(*handlerCall); ok {
		call.startedTask.CompareAndSwap(nil, &d)
	}
	in, err := t.decodeInput(ctx, d.Payload)
	if err != nil {
		return err
	}
	attempt := &taskAttempt{delivery: d}
	out, err := t.function(context.WithValue(ctx, taskAttemptKey{}, attempt), in)
	if err != nil {
		return err
	}
	if err := attempt.resultsError.Load(); err != nil {
		return fmt.Errorf("the final step has not read all results of its batch: %w", *err)
	}
	return setTaskResult(ctx, out)
}

// taskAttempt is in the context of a task's function.
type taskAttempt struct {
	delivery   Delivery
	batchNames sync.Map // those that it has used
	// resultsError is the first error that has ended Task.Results.
	resultsError atomic.Pointer[error]
}

type taskAttemptKey struct{}

// handlerCall is in the context of every handler.
type handlerCall struct {
	flow, id     string
	hasRunBefore bool
	view         producerView
	// startedTask shows a task's delivery to the code that wraps Tasks, whose context is the parent of the task's.
	startedTask atomic.Pointer[Delivery]
}

type handlerCallKey struct{}

// callHandler runs one attempt.
func callHandler(ctx context.Context, handler Handler, d Delivery, view producerView) error {
	call := &handlerCall{flow: d.Flow, id: d.ID, hasRunBefore: d.Attempt > 1 || d.Redelivered, view: view}
	return handler(context.WithValue(ctx, handlerCallKey{}, call), d)
}

// CurrentJob returns the delivery of the task that received ctx. Its LastAttempt follows the task's own
// Attempts. Code that wraps [Tasks] gets it once the task has started. Otherwise it is the zero value.
func CurrentJob(ctx context.Context) Delivery {
	if attempt, ok := ctx.Value(taskAttemptKey{}).(*taskAttempt); ok {
		return attempt.delivery
	}
	if call, ok := ctx.Value(handlerCallKey{}).(*handlerCall); ok && call.startedTask.Load() != nil {
		return *call.startedTask.Load()
	}
	return Delivery{}
}
