package endpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// The default and the bound of JobQuery.Limit in a list.
const (
	defaultPage = 100
	maxPage     = 1000
)

// Capabilities returns those of the queue; ErrUnavailable until it has been loaded.
func (p *Producer) Capabilities(context.Context) (protocol.Capabilities, error) {
	if p.epoch.Load() == 0 {
		return 0, fmt.Errorf("%w: the queue is not loaded", ErrUnavailable)
	}
	return protocol.Capabilities(p.capabilities.Load()), nil
}

// require returns an error that wraps errors.ErrUnsupported if the queue lacks a capability.
func (p *Producer) require(ctx context.Context, capability protocol.Capabilities) error {
	has, err := p.Capabilities(ctx)
	if err == nil && !has.Has(capability) {
		return unsupported(capability)
	}
	return err
}

func unsupported(capability protocol.Capabilities) error {
	return fmt.Errorf("%w: the flow's queue lacks the capability %q", errors.ErrUnsupported, capability)
}

// queueAs returns the optional interface of the queue that belongs to a capability.
func queueAs[T any](ctx context.Context, p *Producer, capability protocol.Capabilities) (T, error) {
	optional, ok := p.options.Queue.(T)
	if !ok {
		return optional, unsupported(capability)
	}
	return optional, p.require(ctx, capability)
}

// Inspect returns all that is known about a job; ErrNotFound as for Lookup. If the queue lacks
// protocol.CanInspect or is not loaded, it returns what Lookup knows.
func (p *Producer) Inspect(ctx context.Context, messageID string) (JobDetails, error) {
	stored, err := p.inspectQueue(ctx, messageID)
	if err == nil {
		err = p.addHeldAttempts(ctx, &stored)
	}
	if err != nil || stored.Status != queue.StatusStored {
		return JobDetails{JobDetails: stored}, err
	}
	progress, err := p.Progress(ctx, stored.JobRef)
	return JobDetails{JobDetails: stored, JobProgress: progress}, err
}

// addHeldAttempts shows an interrupted attempt at once, although its record waits for the cause.
func (p *Producer) addHeldAttempts(ctx context.Context, job *queue.JobDetails) error {
	var held []queue.Attempt
	if err := p.loop.call(ctx, func() {
		if p.controller != nil {
			held = p.controller.HeldAttempts(job.JobRef)
		}
	}); err != nil {
		return err
	}
	order := func(a, b queue.Attempt) int {
		return cmp.Or(a.StartedAt.Compare(b.StartedAt), cmp.Compare(a.Number, b.Number))
	}
	for _, a := range held {
		if at, stored := slices.BinarySearchFunc(job.History, a, order); !stored {
			job.History = slices.Insert(slices.Clip(job.History), at, a)
		}
	}
	return nil
}

func (p *Producer) inspectQueue(ctx context.Context, messageID string) (queue.JobDetails, error) {
	inspector, err := queueAs[queue.Inspector](ctx, p, protocol.CanInspect)
	if err != nil {
		state, err := p.Lookup(ctx, messageID)
		row := queue.Row{
			JobRef: queue.JobRef{MessageID: messageID, StoreSeq: state.StoreSeq}, Accepted: state.Accepted, Attempts: state.Attempts,
		}
		return queue.JobDetails{JobInfo: queue.JobInfo{Row: row, Status: state.Status, Reason: cmp.Or(state.Reason, state.LastReason)}}, err
	}
	ctx, cancel := context.WithTimeout(ctx, p.operationTimeout())
	defer cancel()
	details, ok, err := inspector.Inspect(ctx, messageID)
	if err == nil && !ok {
		err = queue.ErrNotFound
	}
	return details, queueError("looking up a job", err)
}

var (
	jobPhases   = []delivery.JobPhase{delivery.JobScheduled, delivery.JobBlocked, delivery.JobRunnable, delivery.JobRunning}
	jobStatuses = []string{
		queue.StatusStored, queue.StatusConfirmed, queue.StatusDeadLettered, queue.StatusDropped, queue.StatusCancelled,
	}
)

// ListJobs returns one page of jobs in store order, 100 by default and at most 1,000. An unknown
// state is an error that wraps protocol.ErrInvalid.
func (p *Producer) ListJobs(ctx context.Context, q JobQuery) (JobPage, error) {
	q.Limit = min(cmp.Or(max(q.Limit, 0), defaultPage), maxPage)
	if q.State != "" && !slices.Contains(jobStatuses, q.State) && !isPhase(q.State) {
		return JobPage{}, fmt.Errorf("%w: state %q is none of %v and %v", protocol.ErrInvalid, q.State, jobPhases, jobStatuses)
	}
	if isPhase(q.State) || q.State == queue.StatusStored {
		return p.listStored(ctx, q)
	}
	return p.scanJobs(ctx, q)
}

func isPhase(state string) bool { return slices.Contains(jobPhases, delivery.JobPhase(state)) }

// scanJobs lists jobs from the queue, which alone knows the finished ones.
func (p *Producer) scanJobs(ctx context.Context, q JobQuery) (JobPage, error) {
	inspector, err := queueAs[queue.Inspector](ctx, p, protocol.CanInspect)
	if err != nil {
		return JobPage{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, p.operationTimeout())
	defer cancel()
	infos, next, err := inspector.ScanJobs(ctx, queue.JobScan{Status: q.State, Key: q.Key, After: q.After, Limit: q.Limit})
	if err != nil {
		return JobPage{}, queueError("listing jobs", err)
	}
	jobs := make([]JobSummary, len(infos))
	if err := p.loop.call(ctx, func() {
		for i, info := range infos {
			var listed delivery.ListedJob
			if info.Status == queue.StatusStored {
				listed, _ = p.controller.Describe(info.JobRef)
			}
			jobs[i] = summaryOf(info, listed)
		}
	}); err != nil {
		return JobPage{}, err
	}
	return JobPage{Jobs: jobs, Next: next}, nil
}

// listStored lists jobs from the Controller, which alone knows their phases.
func (p *Producer) listStored(ctx context.Context, q JobQuery) (JobPage, error) {
	filter := delivery.JobFilter{Key: protocol.HashKey(q.Key)}
	if isPhase(q.State) {
		filter.Phase = delivery.JobPhase(q.State)
	}
	var listed []delivery.ListedJob
	var next int64
	if err := p.whileRunning(ctx, func() { listed, next = p.controller.ListJobs(filter, q.After, q.Limit) }); err != nil {
		return JobPage{}, err
	}
	infos, err := describeEach(ctx, p, listed, func(j delivery.ListedJob) int64 { return j.StoreSeq })
	if err != nil {
		return JobPage{}, err
	}
	page := JobPage{Next: next}
	for i, info := range infos {
		// The job may have ended meanwhile, and two keys may have one hash.
		if info.Status == queue.StatusStored && (q.Key == "" || info.Schedule.Key == q.Key) {
			page.Jobs = append(page.Jobs, summaryOf(info, listed[i]))
		}
	}
	return page, nil
}

func summaryOf(info queue.JobInfo, listed delivery.ListedJob) JobSummary {
	return JobSummary{JobInfo: info, Phase: listed.Phase, BlockedBy: listed.BlockedBy, Worker: listed.Worker}
}

// describeEach asks the queue about the job that each item names.
func describeEach[T any](ctx context.Context, p *Producer, items []T, seqOf func(T) int64) ([]queue.JobInfo, error) {
	inspector, err := queueAs[queue.Inspector](ctx, p, protocol.CanInspect)
	if err != nil || len(items) == 0 {
		return nil, err
	}
	seqs := make([]int64, len(items))
	for i, item := range items {
		seqs[i] = seqOf(item)
	}
	ctx, cancel := context.WithTimeout(ctx, p.operationTimeout())
	defer cancel()
	infos, err := inspector.DescribeJobs(ctx, seqs)
	return infos, queueError("describing jobs", err)
}

// BusiestKeys returns the keys that a dead letter blocks, and then those with the most stored jobs:
// 100 by default and at most 1,000.
func (p *Producer) BusiestKeys(ctx context.Context, limit int) ([]KeySummary, error) {
	var stats []delivery.KeyStats
	limit = min(cmp.Or(max(limit, 0), defaultPage), maxPage)
	if err := p.whileRunning(ctx, func() { stats = p.controller.BusiestKeys(limit) }); err != nil {
		return nil, err
	}
	infos, err := describeEach(ctx, p, stats, func(k delivery.KeyStats) int64 { return k.StoreSeq })
	var keys []KeySummary
	for i, info := range infos {
		if k := stats[i]; info.MessageID != "" {
			keys = append(keys, KeySummary{Key: info.Schedule.Key, Waiting: k.Waiting, Running: k.Running, DeadLetter: k.DeadLetter})
		}
	}
	return keys, err
}

// whileRunning calls f on the loop once the Controller has loaded its queue.
func (p *Producer) whileRunning(ctx context.Context, f func()) error {
	return p.until(ctx, "waiting for the queue to be loaded", func() bool { f(); return true })
}
