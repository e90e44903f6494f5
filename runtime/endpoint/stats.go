package endpoint

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/occurrences"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/protocol/wire"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/tasks"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/runtime/waits"
)

// ProducerStats is a snapshot of a Producer.
type ProducerStats struct {
	delivery.Stats
	// TroubledKeys lacks a name while the queue cannot be read.
	TroubledKeys delivery.TroubledKeys
	// Tasks counts the attempts of this process by CloudEvents type.
	Tasks tasks.Report
	// Occurrences counts the jobs of the flow's schedules.
	Occurrences occurrences.Counts
	// HeldSteps counts the final steps that wait for a person, and HeldStep is the oldest.
	HeldSteps int
	HeldStep  batches.HeldStep
	// IncompleteBatches counts the batches whose submitter has stopped before the final step, and IncompleteBatch is one of them.
	IncompleteBatches int
	IncompleteBatch   string
	// UnsealedBatches and UnsealedBatch also include those whose submitter may still be at work.
	UnsealedBatches int
	UnsealedBatch   string
	// BatchesLag says that earlier writes may yet release a final step.
	BatchesLag bool
	// FailureJobsMayFollow says that jobs which have ended may yet add the jobs of their failure tasks.
	FailureJobsMayFollow bool
	// OwedFailureJobs counts the dead letters whose failure jobs find no room in the queue.
	OwedFailureJobs int
	// Intake says whether new jobs are taken and stored jobs are dispatched.
	Intake delivery.SetIntake
	// Failure is the terminal failure that this incarnation ended with, nil while it lives.
	Failure *delivery.Failed
	// SessionAge is the age of this Controller, OldestBacklogAge roughly how long the oldest job waits; 0 if none does.
	SessionAge, OldestBacklogAge time.Duration
	// QueueAvailable is false while queue operations fail; QueueMessage says how.
	QueueAvailable bool
	QueueMessage   string
	// LoadProgress tells people how far a load has come. It is empty at other times.
	LoadProgress string
	// RecentlyFull is why the queue refuses new jobs, or did within the last minute; otherwise nil.
	// On a Local queue it lasts until the largest refused job would fit.
	// It keeps conditions and alerts steady. Admission goes by QueueFull.
	RecentlyFull error
	// BacklogFull means that no jobs are taken until workers have demand or the backlog shrinks.
	BacklogFull bool
	// LostVolatile counts the jobs that a volatile queue forgot at earlier restarts.
	LostVolatile int64
	// QueueFormat is the version of the stored data's format, 0 where nothing is written.
	QueueFormat uint64
	// Orphans are jobs that were stored more than OrphanAge ago and that their producer never acknowledged, as last counted.
	Orphans int64
	// DamagedMetadata counts the damaged records of the queue's metadata that were found lately.
	DamagedMetadata int
	// Results are the stored results as last counted.
	Results queue.ResultTotals
	// EvictedResults counts the results that MaxBytes has lately removed within their retention.
	EvictedResults int64
	// EvictedResultsTotal counts all such results since the process started.
	EvictedResultsTotal uint64
	// ShortenedWindow is the deduplication window in effect while the ids alone exceed MaxBytes, and otherwise 0.
	ShortenedWindow time.Duration
	// ResultsAtRisk is the id of a batch whose final step needs its results, while the results are near MaxBytes.
	ResultsAtRisk string
	// Failures counts terminal failures by stage since the process started.
	Failures map[delivery.Stage]uint64
	// Refused counts refused identities and connections by label since the process started.
	Refused map[transport.Label]uint64
}

// Stats returns a snapshot; ErrUnavailable after Run has ended.
func (p *Producer) Stats(ctx context.Context) (ProducerStats, error) {
	var stats ProducerStats
	var unnamed []int64
	if err := p.loop.call(ctx, func() {
		stats = p.snapshot()
		stats.Tasks = p.queue.tasks.report(p.config)
		if stats.Phase == delivery.PhaseRunning {
			_, stats.Occurrences = p.queue.occurrences.unfinished(p.controller)
			stats.TroubledKeys, unnamed = p.controller.TroubledKeys()
		}
		if stats.Waits[waits.Batch] > 0 { // on the loop, so that no release falls between the counts and these
			stats.HeldStep, stats.HeldSteps = p.queue.batches.OldestHeldStep()
			stats.BatchesLag = p.queue.batches.Lagging()
		}
	}); err != nil {
		return ProducerStats{}, err
	}
	if len(unnamed) > 0 && (stats.QueueAvailable || stats.QueueFull) {
		p.nameKeys(ctx, unnamed, &stats.TroubledKeys)
	}
	stats.IncompleteBatch, stats.IncompleteBatches = p.queue.batches.IncompleteBatch()
	stats.UnsealedBatch, stats.UnsealedBatches = p.queue.batches.UnsealedBatch()
	stats.DamagedMetadata = p.queue.damage.recent()
	stats.Refused = p.refused.Counts()
	_, stats.Results = p.results.get()
	stats.EvictedResults = p.results.recentlyEvicted()
	stats.EvictedResultsTotal = p.results.evictedTotal.Load()
	stats.ShortenedWindow = p.queue.window.shortened()
	if p.results.nearlyFull() {
		stats.ResultsAtRisk, _ = p.queue.batches.OldestLink()
	}
	stats.ResultsOmitted += p.queue.omittedResults.Load()
	stats.Orphans = max(0, p.orphans.lastCount.Load())
	return stats, nil
}

// nameTimeout keeps a slow queue from holding up a snapshot, which may be what reports that queue.
const nameTimeout = 500 * time.Millisecond

// nameKeys tells the Controller the keys of some jobs, and updates keys. It ignores errors, because
// the next snapshot tries again.
func (p *Producer) nameKeys(ctx context.Context, seqs []int64, keys *delivery.TroubledKeys) {
	readCtx, cancel := context.WithTimeout(ctx, nameTimeout)
	defer cancel()
	jobs, _ := describeEach(readCtx, p.queue, seqs, func(seq int64) int64 { return seq })
	var named delivery.TroubledKeys
	if err := p.loop.call(ctx, func() {
		for _, job := range jobs {
			p.controller.NameKey(job.Schedule.Key)
		}
		named, _ = p.controller.TroubledKeys()
	}); err == nil {
		*keys = named
	}
}

func (p *Producer) snapshot() ProducerStats {
	now := p.options.Clock.Now()
	stats := ProducerStats{
		Stats: p.controller.Stats(), Intake: p.intake, Failure: p.failure, Failures: maps.Clone(p.failures), SessionAge: now.Sub(p.began),
		LostVolatile: p.lost, QueueFormat: p.format, RecentlyFull: p.room.recent.at(p.loop.now()),
	}
	if p.failure != nil {
		stats.Phase = delivery.PhaseFailed
	}
	stats.OldestBacklogAge = max(p.ages.of(stats.OldestBacklogStoreSeq, now), stats.LongestOverdue)
	for _, task := range stats.LimitedTasks {
		stats.OldestBacklogAge = max(stats.OldestBacklogAge, min(p.ages.of(task.NextStoreSeq, now), task.StartableFor))
	}
	hasFailureTasks := slices.ContainsFunc(stats.DeclaredTasks.All(), func(task protocol.Task) bool { return task.OnFailure != "" })
	stats.FailureJobsMayFollow = hasFailureTasks && (stats.DirtyConfirms > 0 || p.failureJobs.pending())
	stats.OwedFailureJobs = p.failureJobs.owed.count()
	stats.QueueAvailable = stats.QueueError == "" && !stats.LoadFailing
	stats.QueueMessage = stats.QueueError
	if progress := p.executor.loadProgress.Load(); progress != nil {
		stats.LoadProgress = *progress
	}
	stats.BacklogFull = backlogFull(p.config, stats.Stats)
	return stats
}

// backlogFull reports whether the backlog limits leave no room for another job (G-050). If only one
// limit is 0, it is ignored. If both are 0, only free worker demand makes room.
func backlogFull(config delivery.ControllerConfig, s delivery.Stats) bool {
	jobs, bytes := config.BacklogJobs, config.BacklogBytes
	if bytes > 0 && s.BacklogBytes >= bytes {
		return true
	}
	waiting := s.BacklogJobs + s.DelayedJobs
	return s.FreeDemand <= waiting && (jobs > 0 && waiting >= jobs || jobs == 0 && bytes == 0)
}

// invalidRefusal tells a producer endpoint that its submission broke a limit.
func invalidRefusal(m wire.Malformed) protocol.Refused {
	return protocol.Refused{
		Session: m.Submission.Session, Token: m.Submission.Token, MessageID: m.Submission.Job.MessageID,
		Code: protocol.RefusedInvalid, Reason: m.Err.Error(),
	}
}

// Activity describes the bound workers with about maxJobs of their running jobs. It returns
// ErrUnavailable after Run has ended.
func (p *Producer) Activity(ctx context.Context, maxJobs int) ([]delivery.WorkerActivity, error) {
	var workers []delivery.WorkerActivity
	if err := p.loop.call(ctx, func() { workers = p.controller.Activity(p.loop.now(), maxJobs) }); err != nil {
		return nil, err
	}
	return workers, nil
}
