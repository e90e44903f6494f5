// Package selection counts the jobs that a person is about to cancel or retry, and says what else
// that affects. The CLI and the console ask their questions with it.
package selection

import (
	"context"
	"math"
	"strings"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// Flow is the part of a client.Flow that a count reads.
type Flow interface {
	Jobs(ctx context.Context, filter client.JobFilter, after int64, limit int) (client.Page[client.Job], error)
	Job(ctx context.Context, id string) (client.Job, error)
	Batch(ctx context.Context, batch string) (client.Batch, error)
}

// Count describes the selected jobs.
type Count struct {
	// Jobs includes the FinalSteps.
	Jobs, FinalSteps int

	// maySucceed counts the retrying jobs that do anything but wait out a failure.
	maySucceed int
	// waitingSteps counts the FinalSteps that have not been released.
	waitingSteps int
	// batches counts the unfinished batches that the jobs have submitted. Only a look-up names them.
	batches int
	// holdsStep is set if a selected job may be a member of a batch whose step waits and is not selected.
	holdsStep bool
}

func (c *Count) add(job client.Job) {
	c.Jobs++
	c.batches += job.UnfinishedBatches
	if waits.IsFinalStep(job.ID) {
		c.FinalSteps++
	}
	if jobtext.WaitsForBatch(job) {
		c.waitingSteps++
	}
}

// OfBatch counts what the cancellation of a whole batch ends.
func OfBatch(b client.Batch) Count {
	c := Count{Jobs: int(b.Counts.Stored)}
	if b.FinalStep.Unfinished() {
		c.add(client.Job{ID: b.FinalStep.ID})
	}
	return c
}

// OfJobs counts jobs that were looked up by their ids.
func OfJobs(ctx context.Context, flow Flow, jobs []client.Job) (c Count) {
	stepSelected := map[string]bool{} // by batch
	for _, job := range jobs {
		c.add(job)
		stepSelected[job.Batch] = stepSelected[job.Batch] || waits.IsFinalStep(job.ID)
	}
	for id, selected := range stepSelected {
		if id == "" || selected {
			continue
		}
		// The batch only adds a warning, so an error must not prevent the cancellation.
		if b, err := flow.Batch(ctx, id); err == nil && jobtext.Unreleased(b.FinalStep) {
			c.holdsStep = true
		}
	}
	return c
}

// Counter counts the jobs that a filter selects, and passes each to visit until that returns false.
type Counter func(ctx context.Context, flow Flow, filter client.JobFilter, visit func(client.Job) bool) (Count, error)

// Matching is the Counter of the jobs in the filter's list.
func Matching(ctx context.Context, flow Flow, filter client.JobFilter, visit func(client.Job) bool) (c Count, err error) {
	for after := int64(0); ; {
		page, err := flow.Jobs(ctx, filter, after, math.MaxInt)
		for _, job := range page.Items {
			c.add(job)
			if filter.State == jobjson.StateRetrying && jobtext.MaySucceed(job) {
				c.maySucceed++
			}
			if !visit(job) {
				return c, nil
			}
		}
		if err != nil || page.Next == 0 {
			return c, err
		}
		after = page.Next
	}
}

// ToCancel is the Counter for a cancellation, which also ends or holds final steps.
func ToCancel(ctx context.Context, flow Flow, filter client.JobFilter, visit func(client.Job) bool) (Count, error) {
	c, err := Matching(ctx, flow, filter, visit)
	if err != nil {
		return c, err
	}
	if filter.Batch == "" {
		if c.Jobs > c.FinalSteps && !selectsAll(filter) {
			c.holdsStep, err = hasMoreWaitingSteps(ctx, flow, c.waitingSteps)
		}
		return c, err
	}
	b, err := flow.Batch(ctx, filter.Batch)
	if err != nil || !b.FinalStep.Unfinished() {
		return c, err
	}
	if !selectsAll(filter) {
		c.holdsStep = c.Jobs > 0 && jobtext.Unreleased(b.FinalStep)
		return c, nil
	}
	step, err := flow.Job(ctx, b.FinalStep.ID) // no list of a batch has its step
	if err == nil {
		c.add(step)
		visit(step)
	}
	return c, err
}

// selectsAll reports whether a filter selects every unfinished job of its batch, or else of the flow.
func selectsAll(filter client.JobFilter) bool {
	return filter == client.JobFilter{State: queue.StatusStored, Batch: filter.Batch}
}

// hasMoreWaitingSteps stands in for the batches of the selected jobs, which no list names.
func hasMoreWaitingSteps(ctx context.Context, flow Flow, than int) (bool, error) {
	var steps Count
	_, err := Matching(ctx, flow, client.JobFilter{State: waits.Scheduled, IDPrefix: waits.FinalStepPrefix}, func(step client.Job) bool {
		steps.add(step)
		return steps.waitingSteps <= than
	})
	return steps.waitingSteps > than, err
}

// CancelWarning returns the sentences for someone who is about to cancel the jobs, or "".
func (c Count) CancelWarning() string {
	var sentences []string
	if c.maySucceed > 0 {
		jobs := flowstate.Count(c.maySucceed, "job that is", "jobs that are")
		sentences = append(sentences, "This includes "+jobs+" due, running or delayed by the handler, and may yet succeed.")
	}
	if c.FinalSteps > 0 {
		steps := flowstate.Count(c.FinalSteps, "final step", "final steps")
		sentences = append(sentences, "This includes "+steps+". "+jobtext.StepCancelled)
	}
	if c.batches > 0 {
		sentences = append(sentences, jobtext.BatchesCancelled(c.batches))
	}
	if c.holdsStep {
		sentences = append(sentences, jobtext.MemberCancelled)
	}
	return strings.Join(sentences, " ")
}

// DropWarning returns the sentences for someone who is about to drop several dead letters. It is empty
// only if no final step waits for its batch, because no list of dead letters names their batches.
func DropWarning(ctx context.Context, flow Flow) string {
	if waiting, err := hasMoreWaitingSteps(ctx, flow, 0); !waiting && err == nil {
		return ""
	}
	return jobtext.MemberDropped
}
