package endpoint

import (
	"context"
	"errors"
	"slices"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// This file passes on to its failure jobs what happens to a job. A redrive needs nothing here, because
// they share its unique name, and the Controller supersedes them.

// mayHaveFailureJobs is false for most jobs, which spares the look-ups.
func mayHaveFailureJobs(job queue.JobInfo) bool {
	return job.Deaths > 0 && job.Schedule.Unique != 0 && !protocol.IsFailureJob(job.MessageID)
}

// describe returns the job of a ref, or the zero value if the queue has none or keeps only plain jobs.
func (d *deadLetters) describe(ctx context.Context, ref queue.JobRef) (queue.JobInfo, error) {
	if !d.queue.HasFeatures() {
		return queue.JobInfo{}, nil
	}
	jobs, err := d.queue.DescribeJobs(ctx, []int64{ref.StoreSeq})
	if err != nil || jobs[0].JobRef != ref {
		return queue.JobInfo{}, err
	}
	return jobs[0], nil
}

// prepareRemoval stores the failure job that a dead letter still owes, and erases its failure jobs. It comes
// before the removal, because nobody would repeat one that has succeeded.
func (d *deadLetters) prepareRemoval(ctx context.Context, ref queue.JobRef, audit string) error {
	if protocol.IsFailureJob(ref.MessageID) {
		return nil
	}
	letter, err := d.describe(ctx, ref)
	if err != nil || letter.Status != queue.StatusDeadLettered {
		return err
	}
	if err := d.failureJobs.await(ctx, ref.StoreSeq); err != nil {
		return err
	}
	return d.eraseFailureJobs(ctx, letter, audit)
}

// eraseFailureJobs removes the copies of a job's arguments. A failure job that has not finished still runs.
func (d *deadLetters) eraseFailureJobs(ctx context.Context, job queue.JobInfo, audit string) error {
	if !mayHaveFailureJobs(job) {
		return nil
	}
	for death := 1; death <= job.Deaths; death++ {
		err := d.followFailureJob(ctx, protocol.FailureJobID(job.StoreSeq, death), func(failureJob queue.JobInfo) error {
			switch failureJob.Status {
			case queue.StatusDeadLettered:
				return d.drop(ctx, failureJob.JobRef, audit)
			case queue.StatusStored:
				return queueError("erasing a failure job", d.queue.Erase(ctx, d.queue.currentEpoch(), failureJob.JobRef, audit))
			}
			return d.erase(ctx, failureJob.JobRef, audit)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// cancelFailureJob keeps the failure job of a job's latest death from starting again. Those of earlier
// deaths were superseded by the redrives.
func (d *deadLetters) cancelFailureJob(ctx context.Context, job queue.JobInfo, audit string) error {
	if !mayHaveFailureJobs(job) {
		return nil
	}
	return d.followFailureJob(ctx, protocol.FailureJobID(job.StoreSeq, job.Deaths), func(failureJob queue.JobInfo) error {
		switch failureJob.Status {
		case queue.StatusDeadLettered:
			return d.cancel(ctx, failureJob.JobRef, audit)
		case queue.StatusStored:
			done, err := d.requests.cancel(ctx, failureJob.JobRef, audit)
			if err == nil && done.Status == queue.StatusDeadLettered {
				return ErrNotFound
			}
			return err
		}
		return nil
	})
}

// followFailureJob calls act with a failure job, unless that is unknown. act returns ErrNotFound if the
// job has changed its state, and is then called again.
func (d *deadLetters) followFailureJob(ctx context.Context, id string, act func(queue.JobInfo) error) error {
	for {
		job, err := d.queue.findJob(ctx, id)
		if errors.Is(err, ErrNotFound) {
			job, err = d.findForgotten(ctx, id)
		}
		if err != nil || job.StoreSeq == 0 {
			return err
		}
		if err := act(job); !errors.Is(err, ErrNotFound) {
			return err
		}
		if !sleep(ctx, d.loop.clock, retryInitial) {
			return queueError("changing a failure job", ctx.Err())
		}
	}
}

// findForgotten returns the job whose result has outlasted its id, or the zero value.
func (d *deadLetters) findForgotten(ctx context.Context, id string) (queue.JobInfo, error) {
	results, err := d.queue.ReadResults(ctx, []string{id}, queue.WithoutBodies)
	if err != nil {
		return queue.JobInfo{}, queueError("looking up a failure job", err)
	}
	return queue.JobInfo{JobRef: results[0].JobRef, Status: queue.StatusConfirmed}, nil
}

// prepareLateSuccesses cancels the failure jobs of the jobs that workers have finished after all. The
// workers keep their claims until the confirmation, so a crash in between repeats both steps.
func (d *deadLetters) prepareLateSuccesses(refs []queue.JobRef) error {
	for _, ref := range refs {
		err := d.withTimeout(func(ctx context.Context) error {
			job, err := d.describe(ctx, ref)
			hasFailed := slices.Contains([]string{queue.StatusDeadLettered, queue.StatusDropped, queue.StatusCancelled}, job.Status)
			if err != nil || !hasFailed || !mayHaveFailureJobs(job) {
				return err
			}
			if err := d.failureJobs.awaitPass(ctx); err != nil {
				return err
			}
			return d.cancelFailureJob(ctx, job, "by the producer: its job has succeeded after all")
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// EndFailureJobs cancels and erases the failure jobs of a job that has been replaced. The cancellation
// matters only if the new job has another unique name.
func (p *Producer) EndFailureJobs(ctx context.Context, replaced queue.JobInfo, audit string) error {
	if !mayHaveFailureJobs(replaced) {
		return nil
	}
	ctx, cancel := p.queue.WithTimeout(ctx)
	defer cancel()
	if err := p.failureJobs.awaitPass(ctx); err != nil {
		return queueError("ending failure jobs", err)
	}
	if err := p.deadLetters.cancelFailureJob(ctx, replaced, "by the producer: its job was replaced"); err != nil {
		return err
	}
	return p.deadLetters.eraseFailureJobs(ctx, replaced, audit)
}

// FailureLinks returns the ids of a job's latest failure job, and of the job whose failure job it is. Each is
// empty if the queue does not know that job, or does not answer.
func (p *Producer) FailureLinks(ctx context.Context, job queue.JobInfo) (failureJob, failedJob string) {
	if mayHaveFailureJobs(job) {
		found, _ := p.queue.findJob(ctx, protocol.FailureJobID(job.StoreSeq, job.Deaths))
		return found.MessageID, ""
	}
	seq := protocol.FailedSequence(job.MessageID)
	if seq == 0 {
		return "", ""
	}
	failed, err := p.queue.DescribeJobs(ctx, []int64{seq})
	if err != nil {
		return "", ""
	}
	return "", failed[0].MessageID
}
