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
	"sync"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"google.golang.org/protobuf/proto"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/internal/producer/jobs"
	"github.com/workpulling/workpulling/internal/runtime/waits"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// BatchOptions are the options of [Task.Batch].
type BatchOptions struct {
	// Then, unless zero, is the final step, as [Task.Job] returns it. It starts when no member is
	// unfinished or a dead letter. The producer chooses its ID. It can have a key and a priority.
	Then Job
	// Name tells apart the batches of one job that have the same task and final step. Outside a task, it begins the batch's name.
	Name string
	// Members are the options of each member.
	Members JobOptions
}

// BatchSubmitter is a *Client, a *Producer, or a test's replacement for them.
type BatchSubmitter interface {
	FanOut(ctx context.Context, name string, members []Job, then Job) (Batch, error)
	BatchResults(ctx context.Context, batch string) iter.Seq2[BatchResult, error]
}

// batchNamesKey leads to a *sync.Map of the names that an attempt has used.
type batchNamesKey struct{}

// Batch stores a job for each input, and the final step. It does not wait for them. In a task, a later
// attempt's equal call stores nothing twice. Elsewhere, each call makes a new batch.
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
	name := t.batchName(CurrentJob(ctx), o)
	used, inTask := ctx.Value(batchNamesKey{}).(*sync.Map)
	if !inTask {
		used = new(sync.Map)
	}
	if _, twice := used.LoadOrStore(name, true); twice {
		return Batch{}, fmt.Errorf("%w: this job has already made this batch of task %q; give each call another Name", ErrInvalid, t.name)
	}
	batch, err := to.FanOut(ctx, name, members, o.Then)
	if err != nil {
		used.Delete(name)
		return Batch{Name: name}, err
	}
	return batch, nil
}

// batchName is the same in all attempts of a parent. The sequence tells it from a job that replaces it.
func (t Task[In, Out]) batchName(parent Delivery, o BatchOptions) string {
	if parent.ID == "" {
		return cmp.Or(o.Name, "fan-out") + "-" + rand.Text()
	}
	call := fmt.Appendf(nil, "%q %q %d %q %q %q %q",
		parent.Flow, parent.ID, parent.Sequence, t.name, o.Name, cloudevents.TypeOf(o.Then.Headers), o.Then.Payload)
	sum := sha256.Sum256(call)
	return fmt.Sprintf("fan-out-%x", sum[:16])
}

// Results yields, in a final step, the result or the error of each member in the order in which they were
// stored. A member's errors are those of Client.Result. Any other error ends the sequence.
func (t Task[In, Out]) Results(ctx context.Context, from BatchSubmitter) iter.Seq2[Out, error] {
	return func(yield func(Out, error) bool) {
		var none Out
		batch := CurrentJob(ctx).Headers[waits.FinalStepHeader]
		if batch == "" {
			yield(none, fmt.Errorf("%w: only a final step has results; use BatchResults elsewhere", ErrInvalid))
			return
		}
		for member, err := range from.BatchResults(ctx, batch) {
			out := none
			if err == nil {
				err = member.err()
			}
			if err == nil {
				out, err = decodeResult[Out](member.Output)
			}
			if !yield(out, err) {
				return
			}
		}
	}
}

func (r BatchResult) err() error {
	switch {
	case r.State == StateConfirmed && r.Reason == "":
		return nil
	case r.State == StateStored:
		return ErrNotFinished
	case r.State == StateCancelled:
		return ErrCancelled
	case r.State == StateDeadLettered:
		return &DeadLetterError{Reason: r.Reason}
	case r.State == StateConfirmed:
		return fmt.Errorf("%w: job %q: %s", ErrNoResult, r.ID, r.Reason)
	}
	return fmt.Errorf("%w: job %q is %s", ErrNoResult, r.ID, r.State)
}

// fanOutBytes is the most that one request of FanOut carries, unless a single job is larger.
const fanOutBytes = 512 << 10

// FanOut is [Task.Batch] for any jobs, whose IDs need to be unique only in the batch. It waits while the
// backlog is full, and stores nothing if the batch is closed. It can be repeated.
func (c jobClient) FanOut(ctx context.Context, name string, members []Job, then Job) (Batch, error) {
	ctx, release := c.life.bound(ctx)
	defer release()
	if then.Options != (JobOptions{Key: then.Options.Key, Priority: then.Options.Priority}) {
		return Batch{}, fmt.Errorf("%w: a final step starts after its batch, so it takes only the options Key and Priority", ErrInvalid)
	}
	if slices.ContainsFunc(members, func(job Job) bool { return job.Options.Unique }) {
		return Batch{}, translated(errUniqueNeedsSubmit)
	}
	request := &pb.FanOutRequest{Batch: name}
	size := 0
	for _, member := range members {
		job := fanOutJob(member)
		jobSize := proto.Size(job)
		if len(request.Members) == jobs.MaxPage || size > 0 && size+jobSize > fanOutBytes {
			if _, err := c.fanOut(ctx, request); err != nil {
				return Batch{}, err
			}
			request = &pb.FanOutRequest{Batch: name}
			size = 0
		}
		request.Members = append(request.Members, job)
		size += jobSize
	}
	if _, err := c.fanOut(ctx, request); err != nil {
		return Batch{}, err
	}
	request = &pb.FanOutRequest{Batch: name, Last: true}
	if then.ID != "" || len(then.Payload) > 0 {
		then.ID = "then"
		request.Then = fanOutJob(then)
		propagation.TraceContext{}.Inject(ctx, propagation.MapCarrier(request.Then.Headers))
	}
	return c.fanOut(ctx, request)
}

func fanOutJob(job Job) *pb.FanOutJob {
	headers := map[string]string{}
	maps.Copy(headers, job.Options.addTo(job.Headers))
	return &pb.FanOutJob{MessageId: job.ID, Headers: headers, Payload: job.Payload}
}

func (c jobClient) fanOut(ctx context.Context, request *pb.FanOutRequest) (Batch, error) {
	pause := backoff.Exponential{Initial: 10 * time.Millisecond, Max: time.Second}
	for {
		response, err := c.jobs.FanOut(ctx, request)
		err = callError(ctx, err)
		if _, full := errors.AsType[*BackPressureError](err); !full || !pause.Wait(ctx) {
			return batchOf(response), err
		}
	}
}
