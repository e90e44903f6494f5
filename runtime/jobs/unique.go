package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue"
)

// canUnique is the capability of a producer that merges unique jobs. With canNameUnique they can have names.
const (
	canUnique     = "unique"
	canNameUnique = "unique-names"
)

// SubmitUniqueJob implements pb.UniqueJobsServer.
func (s *Server) SubmitUniqueJob(ctx context.Context, r *pb.SubmitUniqueJobRequest) (*pb.SubmitUniqueJobResponse, error) {
	service, err := s.admit(ctx, ToSubmitUnique)
	if err != nil {
		return nil, err
	}
	job := protocol.Job{MessageID: r.GetMessageId(), Headers: r.GetHeaders(), Payload: r.GetPayload()}
	if protocol.UniqueOf(job.Headers) == "" {
		job = withUniqueOption(job, "true")
	}
	entries := []Entry{{Job: job, Err: cmp.Or(job.Validate(0), s.admitChosenID(service, job))}}
	service.Submit(ctx, Request{MustAcknowledge: true}, entries)
	e := &entries[0]
	e.Acknowledge()
	return &pb.SubmitUniqueJobResponse{MessageId: e.Job.MessageID, Sequence: e.Stored.StoreSeq, Verdict: pb.StoreVerdict(e.Stored.Verdict)}, refusalOf(e.Err)
}

// submitUnique stores a job, unless one of its name waits. The entry then takes that job's id and the
// verdict of a repeat, and the job takes the entry's content.
func (s Service) submitUnique(ctx context.Context, r Request, e *Entry) {
	schedule, err := uniqueSchedule(e.Job, s.Producer.Now())
	if e.Err = cmp.Or(e.Err, err); e.Err != nil {
		return
	}
	schedule.Unique = endpoint.UniqueName(e.Job, r.Owner)
	unlock, err := s.Producer.LockUnique(ctx, schedule.Unique)
	if e.Err = err; err != nil {
		return
	}
	var unfenced queue.Epoch
	pause := backoff.Exponential{Initial: time.Millisecond, Max: 256 * time.Millisecond}
	for again := true; again; {
		unfenced, again = s.mergeOrStore(ctx, r, e, schedule)
		if again && !pause.Wait(ctx) {
			e.Err = errors.Join(endpoint.ErrUnavailable, context.Cause(ctx))
			break
		}
	}
	unlock()
	if unfenced != 0 { // a successor may have started the job
		e.Err = s.Producer.CheckOwner(ctx, unfenced)
	}
}

// uniqueSchedule refuses the options that a merge could not keep.
func uniqueSchedule(job protocol.Job, now time.Time) (protocol.Schedule, error) {
	for name := range job.Headers {
		if option := protocol.OptionOf(name); option == protocol.HeaderNotBefore || option == protocol.HeaderExpires {
			return protocol.Schedule{}, fmt.Errorf("%w: a unique job can have a delay, but not the option %s", protocol.ErrInvalid, option)
		}
	}
	schedule, err := protocol.ParseSchedule(job.Headers, now)
	return *cmp.Or(schedule, &protocol.Schedule{}), err
}

// mergeOrStore answers an entry, or asks to be called again because the waiting job is changing. If it
// answers without a write, it returns the epoch in which that holds.
func (s Service) mergeOrStore(ctx context.Context, r Request, e *Entry, schedule protocol.Schedule) (unfenced queue.Epoch, again bool) {
	waiting, found, err := s.Producer.WaitingUnique(ctx, schedule.Unique)
	if e.Err = err; err != nil {
		return 0, false
	}
	if !found {
		if s.store(ctx, &r, []*Entry{e}); e.Stored.Verdict == protocol.BodyMismatch {
			s.answerRepeat(ctx, r, e, schedule.Unique)
		}
		return 0, false
	}
	merged := Entry{Job: withIDOf(waiting.Job, e.Job)}
	merged.digest = endpoint.Digest(merged.Job)
	startsInTime := !waiting.NotBefore.After(schedule.NotBefore)
	if waiting.Undelivered && startsInTime && merged.digest == endpoint.Digest(waiting.Job) {
		e.Job.MessageID = waiting.Job.MessageID
		s.applyVerdict(ctx, &r, e, protocol.Stored{MessageID: e.Job.MessageID, StoreSeq: waiting.StoreSeq, Verdict: protocol.AlreadyStored})
		return waiting.Epoch, false
	}
	// The late repeat of a call must not undo a newer one.
	if s.answerRepeat(ctx, r, e, schedule.Unique) {
		return 0, false
	}
	merged.Plan = ReplacementPlan{
		Replaces: &protocol.Replacement{StoreSeq: waiting.StoreSeq, Status: queue.StatusStored, Merge: true}, made: true, found: waiting.StoreSeq,
	}
	if !waiting.Undelivered { // it may have been redriven
		replaced, err := s.Producer.Inspect(ctx, waiting.Job.MessageID)
		if err != nil && !errors.Is(err, endpoint.ErrNotFound) {
			e.Err = err
			return 0, false
		}
		merged.Plan.replaced = &replaced.JobInfo
	}
	s.store(ctx, &r, []*Entry{&merged})
	// The write's answer was lost, and its repeat has found the merged job, which may have started since.
	if mergedAlready := merged.Err == nil && merged.Stored.StoreSeq > waiting.StoreSeq; mergedAlready {
		merged.Stored.Verdict = protocol.StoredNew
	}
	startedMeanwhile := merged.Known() && merged.Stored.Verdict != protocol.StoredNew
	if startedMeanwhile || merged.Plan.outdated(merged.Stored, merged.Err) {
		merged.Acknowledge()
		return 0, true
	}
	if *e = merged; e.Err == nil {
		e.Stored.Verdict = protocol.AlreadyStored
	}
	return 0, false
}

// answerRepeat answers an entry whose id is known, and reports whether it is. A job of the same name
// counts as equal, because a merge may have changed its content.
func (s Service) answerRepeat(ctx context.Context, r Request, e *Entry, name protocol.KeyHash) (known bool) {
	job, err := s.Producer.Inspect(ctx, e.Job.MessageID)
	if errors.Is(err, endpoint.ErrNotFound) {
		return false
	}
	if e.Err = err; err != nil {
		return true
	}
	if !job.Accepted && job.Digest == e.digest { // an ordinary repeat acknowledges it
		s.store(ctx, &r, []*Entry{e})
		return true
	}
	stored := protocol.Stored{MessageID: job.MessageID, StoreSeq: job.StoreSeq, Verdict: protocol.AlreadyDeadLettered}
	switch {
	case job.Schedule.Unique != name && job.Digest != e.digest:
		stored.Verdict = protocol.BodyMismatch
	case job.Status == queue.StatusStored:
		stored.Verdict = protocol.AlreadyStored
	case job.Status == queue.StatusConfirmed:
		stored.Verdict = protocol.AlreadyConfirmed
	}
	s.applyVerdict(ctx, &r, e, stored)
	return true
}

// keepUniqueName completes the plan of a replacement, so that the new job stays among the jobs of the old
// one's name, whoever submits it. Content that the name covers is hashed again, under the old owner.
func (s Service) keepUniqueName(ctx context.Context, plan *ReplacementPlan, job protocol.Job, old Record) error {
	name := old.Schedule.Unique
	if name == 0 {
		return nil
	}
	if protocol.UniqueOf(job.Headers) == "" {
		stored, err := s.Producer.ReadJob(ctx, old.StoreSeq)
		unreadable := errors.Is(err, endpoint.ErrNotFound) || errors.As(err, new(*queue.DamagedError))
		if err != nil && !unreadable {
			return err
		}
		plan.unique = protocol.UniqueOf(stored.Headers)
		job = withUniqueOption(job, plan.unique)
	}
	r := plan.Replaces
	option := protocol.UniqueOf(job.Headers)
	ownerForgotten := old.Status == queue.StatusDropped
	if option == "true" && ownerForgotten {
		return nil
	}
	if option == "" || ownerForgotten {
		r.Unique = name
		return nil
	}
	plan.owner = &old.Submitter
	r.Unique = endpoint.UniqueName(job, old.Submitter)
	unfinished := old.Status == queue.StatusStored || old.Status == queue.StatusDeadLettered
	if unfinished && r.Unique == name {
		r.Place = cmp.Or(old.Schedule.Place, old.StoreSeq)
	}
	return nil
}

// withUniqueOption returns a job with a value of protocol.HeaderUnique, unless that is empty.
func withUniqueOption(job protocol.Job, option string) protocol.Job {
	if option == "" {
		return job
	}
	headers := map[string]string{}
	maps.Copy(headers, job.Headers)
	maps.DeleteFunc(headers, func(name, _ string) bool { return protocol.OptionOf(name) == protocol.HeaderUnique })
	headers[protocol.HeaderUnique] = option
	job.Headers = headers
	return job
}

// withIDOf returns a job with the id of another, also among its CloudEvents attributes.
func withIDOf(other, job protocol.Job) protocol.Job {
	job.MessageID = other.MessageID
	job.Headers = maps.Clone(job.Headers)
	for _, name := range []string{protocol.HeaderCloudEvent + "id", protocol.HeaderCloudEvent + "source"} {
		if value, ok := other.Headers[name]; ok {
			job.Headers[name] = value
		}
	}
	return job
}
