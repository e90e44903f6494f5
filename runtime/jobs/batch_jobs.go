package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

// In this file, after and next are positions in a batch, not sequences.

// resultPageBytes ends a page of results, which thus has at most one large result.
const resultPageBytes = 1 << 20

var (
	unfinishedStates = []string{
		queue.StatusStored, string(delivery.JobScheduled), string(delivery.JobBlocked), string(delivery.JobRunnable), string(delivery.JobRunning),
		jobjson.StateRetrying,
	}
	memberStates = slices.Concat(unfinishedStates, []string{
		queue.StatusConfirmed, queue.StatusDeadLettered, queue.StatusDropped, queue.StatusCancelled, batches.StatusUnknown,
	})
)

// member is a job of a batch. Of one that the queue no longer has, it has only the id and the state.
type member struct {
	endpoint.JobSummary
	position int64
	foreign  bool
	file     string
}

// scanBatch returns one page of a batch's matching jobs. An empty page can have a successor.
func (s Service) scanBatch(ctx context.Context, b *batches.Batch, q endpoint.JobQuery) (page []*member, next int64, err error) {
	status := q.State
	if slices.Contains(unfinishedStates, status) {
		status = queue.StatusStored
	}
	size := int64(MaxPage)
	if q.State == "" && !Narrowed(q) {
		size = min(size, int64(q.Limit))
	}
	for next = q.After; next < b.Size; next += size {
		if next-q.After >= MaxScan {
			return page, next, nil
		}
		candidates, err := s.readMembers(ctx, b, next, size)
		if err != nil {
			return nil, 0, err
		}
		candidates = slices.DeleteFunc(candidates, func(m *member) bool {
			return cmp.Or(status, m.Status) != m.Status || !strings.HasPrefix(m.MessageID, q.IDPrefix)
		})
		if err := s.describeMembers(ctx, candidates); err != nil {
			return nil, 0, err
		}
		for _, m := range candidates {
			if matchesMember(q, m.JobSummary) {
				page = append(page, m)
			}
			if len(page) == q.Limit {
				return page, m.position % b.Size, nil
			}
		}
	}
	return page, 0, nil
}

// readMembers returns what the batch has on record of at most limit jobs.
func (s Service) readMembers(ctx context.Context, b *batches.Batch, after, limit int64) ([]*member, error) {
	records, err := s.Producer.Batches().Members(ctx, b, after, limit)
	members := make([]*member, len(records))
	for i, m := range records {
		members[i] = &member{position: after + int64(i) + 1, foreign: m.Foreign, file: m.File, JobRef: m.Ref(), Status: m.State}
	}
	return members, batchError(err)
}

// describeMembers adds what the queue still has of each job.
func (s Service) describeMembers(ctx context.Context, members []*member) error {
	sequences := make([]int64, len(members))
	for i, m := range members {
		sequences[i] = m.StoreSeq
	}
	current, err := s.Producer.DescribeJobs(ctx, sequences)
	if err != nil {
		return err
	}
	for i, m := range members {
		if m.MessageID != "" && current[i].MessageID == m.MessageID {
			m.JobSummary = current[i]
		}
	}
	return nil
}

// BatchJobs returns one page of a batch's jobs, in the order in which they joined it.
func (s Service) BatchJobs(ctx context.Context, name string, q endpoint.JobQuery) (endpoint.JobPage, error) {
	if q.State != "" && !slices.Contains(memberStates, q.State) {
		return endpoint.JobPage{}, fmt.Errorf("%w: state %q is none of %v", protocol.ErrInvalid, q.State, memberStates)
	}
	b, err := s.findBatchToRead(ctx, transport.VerbBrowse, name)
	if err != nil {
		return endpoint.JobPage{}, err
	}
	q.Limit = pageLimit(q.Limit)
	members, next, err := s.scanBatch(ctx, b, q)
	s.hideInMembers(ctx, b.Owner, members)
	page := endpoint.JobPage{Next: next}
	for _, m := range members {
		page.Jobs = append(page.Jobs, m.JobSummary)
	}
	return page, err
}

func pageLimit(limit int) int { return min(cmp.Or(max(limit, 0), DefaultPage), MaxPage) }

// CancelBatch cancels one page of a batch's jobs. Without the verb cancel, it leaves out the jobs that
// another account has replaced. Without a filter, it also stops those who are submitting the batch,
// first cancels its final step, and last the batches of the jobs that have ended.
func (s Service) CancelBatch(ctx context.Context, name string, q endpoint.JobQuery, reason string) (endpoint.BulkCancellation, error) {
	q.State = cmp.Or(q.State, queue.StatusStored)
	q.Limit = min(cmp.Or(max(q.Limit, 0), MaxScan), MaxScan)
	if !slices.Contains(unfinishedStates, q.State) {
		return endpoint.BulkCancellation{}, fmt.Errorf("%w: state %q is none of %v", protocol.ErrInvalid, q.State, unfinishedStates)
	}
	id, err := s.batchID(ctx, transport.VerbCancel, name)
	if err != nil {
		return endpoint.BulkCancellation{}, err
	}
	awaitJoins := s.Producer.Batches().AwaitJoins
	whole := q.State == queue.StatusStored && !Narrowed(q)
	if whole {
		awaitJoins = s.Producer.Batches().StopSubmitters
	}
	// The members are cancelled in any case, because that may make the room for the others to join.
	joinErr := awaitJoins(ctx, id)
	b, err := s.findBatch(ctx, transport.VerbCancel, name)
	if err != nil {
		return endpoint.BulkCancellation{}, err
	}
	var step endpoint.BulkCancellation
	if whole && q.After == 0 {
		if step, err = s.cancelFinalStep(ctx, id, s.Caller.audit(reason)); err != nil {
			return endpoint.BulkCancellation{}, err
		}
	}
	members, next, err := s.scanBatch(ctx, b, q)
	if err != nil {
		return endpoint.BulkCancellation{}, err
	}
	by, checkVerb := s.canceller(ctx, s.Caller.audit(reason))
	var refs []queue.JobRef
	for _, m := range members {
		if !m.foreign || checkVerb() == nil {
			refs = append(refs, m.JobRef)
		}
	}
	done, err := s.cancelEach(ctx, refs, s.Caller.audit(reason))
	if err == nil && whole && next == 0 {
		err = batchError(s.Producer.Batches().CancelDescendants(ctx, b, by))
	}
	if err != nil {
		return endpoint.BulkCancellation{}, err
	}
	done.Cancelled += step.Cancelled
	done.Requested += step.Requested
	s.logDecision("Jobs of a batch were cancelled", reason, "batch", b.ID(), "cancelled", done.Cancelled, "requested", done.Requested)
	done.Next = next
	return done, batchError(joinErr)
}

// RedriveBatch redrives one page of a batch's dead letters. The batch is open until the last page.
func (s Service) RedriveBatch(ctx context.Context, name string, after int64, reason string, timeout time.Duration) (jobjson.BulkDecision, error) {
	b, err := s.findBatch(ctx, transport.VerbUpdate, name)
	if err != nil {
		return jobjson.BulkDecision{}, err
	}
	members, next, err := s.scanBatch(ctx, b, endpoint.JobQuery{State: queue.StatusDeadLettered, After: after, Limit: MaxPage})
	if err != nil {
		return jobjson.BulkDecision{}, err
	}
	done := jobjson.BulkDecision{Next: next}
	if len(members) > 0 {
		if err := s.Producer.Batches().BeginRedrive(ctx, b.ID()); err != nil {
			return done, batchError(err)
		}
		letters := make([]queue.JobRef, len(members))
		for i, m := range members {
			letters[i] = m.JobRef
		}
		done, err = s.DecideMany(ctx, Redrive, letters, reason, timeout)
		if last := slices.IndexFunc(members, func(m *member) bool { return m.StoreSeq == done.Next }); last >= 0 {
			next = members[last].position
		}
		done.Next = next
	}
	if err == nil && next == 0 {
		err = batchError(s.Producer.Batches().EndRedrive(ctx, b.ID()))
	}
	return done, err
}

// BatchResults returns the outcomes of one page of a batch's jobs, in the order in which they joined it.
func (s Service) BatchResults(ctx context.Context, name string, after int64, limit int) (page jobjson.BatchResults, err error) {
	b, err := s.findBatchToRead(ctx, transport.VerbReadResult, name)
	if err != nil {
		return page, err
	}
	page.Total = b.Size
	page.Items, page.Next, err = s.readResults(ctx, b, after, limit)
	return page, err
}

func (s Service) readResults(ctx context.Context, b *batches.Batch, after int64, limit int) (page []jobjson.BatchResult, next int64, err error) {
	members, err := s.readMembers(ctx, b, after, int64(pageLimit(limit)))
	if err != nil || len(members) == 0 {
		return nil, 0, err
	}
	next = members[len(members)-1].position % b.Size
	// A success is final, so only the others need a look at the queue.
	others := slices.DeleteFunc(slices.Clone(members), func(m *member) bool { return m.Status == queue.StatusConfirmed })
	if err := s.describeMembers(ctx, others); err != nil {
		return nil, 0, err
	}
	s.hideInMembers(ctx, b.Owner, others)
	mayReadAll := sync.OnceValue(func() error { return s.Caller.check(ctx, transport.VerbReadResult) })
	mayLookUp := sync.OnceValue(func() bool { return s.Caller.check(ctx, transport.VerbGet) == nil || mayReadAll() == nil })
	var confirmed []string
	for _, m := range members {
		if m.Status == queue.StatusConfirmed {
			confirmed = append(confirmed, m.MessageID)
		}
	}
	results, err := s.Producer.Results(ctx, confirmed, resultPageBytes)
	keepsNone := errors.Is(err, endpoint.ErrResultsOff)
	if err != nil && !keepsNone && len(confirmed) > 0 {
		return nil, 0, err
	}
	for _, m := range members {
		outcome := jobjson.BatchResult{Position: m.position, ID: m.MessageID, State: m.Status, File: m.file}
		switch {
		case m.Status == queue.StatusDeadLettered && (!m.foreign || mayLookUp()):
			outcome.Reason = m.Reason
		case m.Status != queue.StatusConfirmed:
			// Only a success has a result.
		case keepsNone:
			outcome.Error = resultsOff
		case len(results) == 0: // the page is full
			return page, m.position - 1, nil
		default:
			if err := s.addResult(&outcome, m.JobInfo, results[0], mayReadAll); err != nil {
				return nil, 0, err
			}
			results = results[1:]
		}
		page = append(page, outcome)
	}
	return page, next, nil
}

// addResult gives the outcome of a confirmed job its result, or the reason why it has none.
func (s Service) addResult(outcome *jobjson.BatchResult, job queue.JobInfo, result queue.StoredResult, mayReadAll func() error) error {
	switch {
	case result.MessageID == "":
		outcome.Error = noResult(job).Error()
	case result.StoreSeq != job.StoreSeq:
		outcome.Error = "the job succeeded, but a later job with its id has ended its record"
	case !s.Caller.Owns(result.Submitter) && mayReadAll() != nil:
		refusal := transport.AsRefusal(mayReadAll())
		if refusal.Label != transport.LabelForbidden {
			return refusal
		}
		outcome.Error = "the job is another account's, which has replaced it; ask an admin for the results, because " + refusal.Reason
	case result.Omitted != "":
		outcome.Error = omission(&result).Error()
	case utf8.Valid(result.Body):
		outcome.ContentType = result.ContentType
		outcome.Result = string(result.Body)
	default:
		outcome.ContentType = result.ContentType
		outcome.ResultBase64 = result.Body
	}
	return nil
}
