package workpulling

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"google.golang.org/protobuf/proto"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/jobs"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/waits"
)

// BatchOptions are the options of [Task.Batch].
type BatchOptions struct {
	// Then, unless zero, is the final step, as [Task.Job] returns it. It starts when every member has
	// succeeded, or a person releases it. The producer chooses its ID. It can have a key and a priority.
	Then Job
	// Name tells apart the batches of one job that have the same task and final step. Outside a task, it begins the batch's name.
	Name string
	// Members are the options of each member.
	Members JobOptions
	// Resume is the Batch.Name that a failed call has returned. It continues that batch, also in another process.
	Resume string
}

// BatchSubmitter is a *Client, a *Producer, or a test's replacement for them.
type BatchSubmitter interface {
	FanOut(ctx context.Context, name string, members []Job, then Job) (Batch, error)
	BatchResults(ctx context.Context, batch string) iter.Seq2[BatchResult, error]
}

// parentPause is how long a task waits for its batch without progress, and then how long it is delayed.
const parentPause = 5 * time.Second

// Batch stores a job for each input, and the final step. It does not wait for them. After an error, the
// batch has only its Name.
//
// In a task, a later attempt's equal call stores nothing twice; if it leaves out earlier inputs, the final step is held.
// Cancelling the task's job cancels the batch. Return the error: it delays the task after 5 s
// without progress, so that members get its slot, and rejects it if the batch cannot take a member.
//
// Elsewhere, it fails after CreditWait without progress. Each call makes a new batch, unless it has the
// option Resume, or an equal call with the same Client or Producer has failed in the last ten minutes.
func (t Task[In, Out]) Batch(ctx context.Context, to BatchSubmitter, inputs []In, options ...BatchOptions) (Batch, error) {
	o := optional(options)
	members := make([]Job, len(inputs))
	seen := map[[sha256.Size]byte]int{}
	for i, in := range inputs {
		job, err := t.tracedJob(ctx, in, o.Members)
		if err != nil {
			return Batch{}, err
		}
		// The IDs do not depend on the order of the inputs, which can differ between attempts.
		sum := sha256.Sum256(job.Payload)
		seen[sum]++
		job.ID = fmt.Sprintf("%x-%d", sum[:12], seen[sum])
		members[i] = job
	}
	if attempt, inTask := ctx.Value(taskAttemptKey{}).(*taskAttempt); inTask {
		return t.batchInTask(ctx, to, attempt, members, o)
	}
	failed := failedBatchesOf(to)
	call := t.digestOfCall(members, o)
	name := cmp.Or(failed.take(call, o.Resume), o.Resume, cmp.Or(o.Name, "fan-out")+"-"+rand.Text())
	batch, err := to.FanOut(ctx, name, members, o.Then)
	if err == nil {
		return batch, nil
	}
	if !errors.Is(err, ErrConflict) && !errors.Is(err, ErrCancelled) { // such a batch would refuse every repeat
		failed.add(call, name)
	}
	return Batch{Name: name}, err
}

func (t Task[In, Out]) batchInTask(ctx context.Context, to BatchSubmitter, attempt *taskAttempt, members []Job, o BatchOptions) (Batch, error) {
	name := cmp.Or(o.Resume, t.batchName(attempt.delivery, o))
	if _, twice := attempt.batchNames.LoadOrStore(name, true); twice {
		return Batch{}, fmt.Errorf("%w: this job has already made this batch of task %q; give each call another Name", ErrInvalid, t.name)
	}
	batch, err := to.FanOut(jobs.WithRetryLimit(ctx, parentPause), name, members, o.Then)
	if err == nil {
		return batch, nil
	}
	attempt.batchNames.Delete(name)
	stalled := isBackPressure(err) || errors.Is(err, ErrSuspended) || errors.Is(err, ErrUnavailable)
	switch {
	case errors.Is(err, ErrConflict):
		err = Reject(fmt.Errorf("an earlier run of this job has made its batch of task %q with other members; "+
			"keep their inputs equal in every run, or give each call its own Name, such as one for each page: %w", t.name, err))
	case errors.Is(err, ErrCancelled):
		err = Reject(fmt.Errorf("this job's batch of task %q was cancelled, so it takes no more members: %w", t.name, err))
	case stalled && contextError(ctx) == nil:
		err = RetryAfter(parentPause, err)
	}
	return Batch{Name: name}, err
}

func isBackPressure(err error) bool { return errors.As(err, new(*BackPressureError)) }

// batchName is the same in all attempts of a parent. The sequence tells it from a job that replaces it.
func (t Task[In, Out]) batchName(parent Delivery, o BatchOptions) string {
	call := fmt.Appendf(nil, "%q %q %d %q %q %q %q",
		parent.Flow, parent.ID, parent.Sequence, t.name, o.Name, cloudevents.TypeOf(o.Then.Headers), o.Then.Payload)
	sum := sha256.Sum256(call)
	return fmt.Sprintf("fan-out-%x", sum[:16])
}

// digestOfCall leaves out what differs in a repeat: the order of the members, the trace and the step's ID.
func (t Task[In, Out]) digestOfCall(members []Job, o BatchOptions) [sha256.Size]byte {
	ids := make([]string, len(members))
	for i, member := range members {
		ids[i] = member.ID
	}
	slices.Sort(ids)
	return sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %q %q %s",
		t.name, o.Name, o.Members.addTo(nil), cloudevents.TypeOf(o.Then.Headers), o.Then.Options.addTo(nil), o.Then.Payload, ids))
}

// Results yields, in a final step, the result of each member in the order in which they were stored. In a step
// that a person has released, a member that has not succeeded yields its error of Client.Result instead.
//
// Any other error, such as a lost result, ends the sequence, and fails the attempt even if the task returns nil.
func (t Task[In, Out]) Results(ctx context.Context, from BatchSubmitter) iter.Seq2[Out, error] {
	return func(yield func(Out, error) bool) {
		var none Out
		fail := func(err error) {
			if attempt, inTask := ctx.Value(taskAttemptKey{}).(*taskAttempt); inTask {
				attempt.resultsError.CompareAndSwap(nil, &err)
			}
			yield(none, err)
		}
		batch := CurrentJob(ctx).Headers[waits.FinalStepHeader]
		if batch == "" {
			fail(fmt.Errorf("%w: only a final step has results; use BatchResults elsewhere", ErrInvalid))
			return
		}
		for member, err := range from.BatchResults(ctx, batch) {
			if err != nil {
				fail(err)
				return
			}
			out, err := memberResult[Out](member)
			if err != nil && member.State == StateConfirmed {
				fail(fmt.Errorf("job %q: %w", member.ID, err))
				return
			}
			if !yield(out, err) {
				return
			}
		}
	}
}

func memberResult[Out any](r BatchResult) (none Out, err error) {
	switch r.State {
	case StateConfirmed:
		if r.Reason != "" {
			return none, fmt.Errorf("%w: %s", ErrNoResult, r.Reason)
		}
		return decodeResult[Out](r.Output)
	case StateStored:
		return none, ErrNotFinished
	case StateCancelled:
		return none, ErrCancelled
	case StateDeadLettered, StateDropped:
		return none, &DeadLetterError{Reason: cmp.Or(r.Reason, string(r.State))}
	default:
		return none, fmt.Errorf("%w: job %q is %s", ErrNoResult, r.ID, r.State)
	}
}

// fanOutBytes is the most that one request of FanOut carries, unless a single job is larger.
const fanOutBytes = 512 << 10

// FanOut is [Task.Batch] for any jobs, whose IDs need to be unique only in the batch. It can be repeated.
// A new member is ErrConflict if the batch has its final step, and ErrCancelled if the batch was cancelled.
func (c jobClient) FanOut(ctx context.Context, name string, members []Job, then Job) (Batch, error) {
	ctx, release := c.life.bound(ctx)
	defer release()
	if then.Options != (JobOptions{Key: then.Options.Key, Priority: then.Options.Priority}) {
		return Batch{}, fmt.Errorf("%w: a final step starts after its batch, so it takes only the options Key and Priority", ErrInvalid)
	}
	if slices.ContainsFunc(members, func(job Job) bool { return job.Options.isUnique() }) {
		return Batch{}, translated(errUniqueNeedsSubmit)
	}
	hasStep := then.ID != "" || len(then.Payload) > 0
	parent := c.parentIn(ctx)
	newRequest := func() *pb.FanOutRequest { return &pb.FanOutRequest{Batch: name, StepFollows: hasStep, Parent: parent} }
	request := newRequest()
	size := 0
	for i, member := range members {
		job := fanOutJob(member)
		jobSize := proto.Size(job)
		if len(request.Members) == jobs.MaxPage || size > 0 && size+jobSize > fanOutBytes {
			if _, err := c.fanOut(ctx, request, i); err != nil {
				return Batch{}, err
			}
			request = newRequest()
			size = 0
		}
		request.Members = append(request.Members, job)
		size += jobSize
	}
	if _, err := c.fanOut(ctx, request, len(members)); err != nil {
		return Batch{}, err
	}
	request = newRequest()
	request.Last = true
	if hasStep {
		then.ID = "then"
		request.Listed = new(int64(len(members)))
		request.Then = fanOutJob(then)
		propagation.TraceContext{}.Inject(ctx, propagation.MapCarrier(request.Then.Headers))
	}
	return c.fanOut(ctx, request, len(members))
}

// parentIn returns the ID of the job whose handler has received ctx, if that job is of the client's flow.
func (c jobClient) parentIn(ctx context.Context) string {
	if call, ok := ctx.Value(handlerCallKey{}).(*handlerCall); ok && call.flow == c.flow {
		return call.id
	}
	return ""
}

func fanOutJob(job Job) *pb.FanOutJob {
	headers := map[string]string{}
	maps.Copy(headers, job.Options.addTo(job.Headers))
	return &pb.FanOutJob{MessageId: job.ID, Headers: headers, Payload: job.Payload}
}

// fanOut sends a request whose members end at a position. It goes on waiting while the batch grows, because
// a backlog that is nearly full stores a request in parts.
func (c jobClient) fanOut(ctx context.Context, request *pb.FanOutRequest, end int) (Batch, error) {
	stored := int64(end - len(request.Members))
	for {
		response, err := c.jobs.FanOut(ctx, request)
		err = callError(ctx, err)
		if !isBackPressure(err) {
			return batchOf(response), err
		}
		batch, _ := c.LookupBatch(ctx, request.Batch) // an error counts as no growth
		if batch.Total <= stored {
			return Batch{}, err
		}
		stored = batch.Total
	}
}
