package jobs

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/redact"
	"github.com/workpulling/workpulling/runtime/transport"
)

// What a handler writes about a job often quotes the payload. So only the job's owner, and callers
// who may read its payload, get its errors, the reasons of its delays and its progress messages.

// textReviewTimeout bounds the reviews for one answer, which must still come in an outage of the API
// server. Cached grants count even after it.
const textReviewTimeout = 2 * time.Second

// jobText points to the fields of an answer that can hold a handler's text about one job.
type jobText struct {
	// job is zero for a text that belongs to no single job.
	job        queue.JobRef
	deadLetter bool
	// submitter is empty if the answer lacks it. It is then read from the queue, if it matters.
	submitter string
	reasons   []*string
	progress  *string // may be nil
}

func (t jobText) lacksSubmitter() bool { return t.submitter == "" && t.job.MessageID != "" }

func (t jobText) isPublic() bool {
	hasProgress := t.progress != nil && *t.progress != ""
	return !hasProgress && !slices.ContainsFunc(t.reasons, func(reason *string) bool { return redact.Reason(*reason) != *reason })
}

func (t jobText) hide() {
	for _, reason := range t.reasons {
		*reason = redact.Reason(*reason)
	}
	if t.progress != nil {
		*t.progress = redact.Progress(*t.progress)
	}
}

// hideText hides each text that the caller may not read. It returns a *transport.Refusal if it has hidden
// one only because a review failed. An owner's text needs no review, if its submitter is given.
func (s Service) hideText(ctx context.Context, texts ...jobText) (undecided error) {
	texts = slices.DeleteFunc(texts, func(t jobText) bool { return s.Caller.Owns(t.submitter) || t.isPublic() })
	reviewing, cancel := context.WithTimeout(ctx, textReviewTimeout)
	defer cancel()
	has := func(verb string) bool {
		err := s.Caller.check(reviewing, verb)
		if err != nil && transport.AsRefusal(err).Label != transport.LabelForbidden {
			undecided = err
		}
		return err == nil
	}
	if len(texts) == 0 || has(transport.VerbReadPayload) {
		return nil
	}
	isDeadLetter := func(t jobText) bool { return t.deadLetter }
	if slices.ContainsFunc(texts, isDeadLetter) && has(transport.VerbRead) {
		texts = slices.DeleteFunc(texts, isDeadLetter)
	}
	// A viewer owns no job, and so its lists cost no read for each one.
	if slices.ContainsFunc(texts, jobText.lacksSubmitter) && has(transport.VerbCreate) {
		concurrently(len(texts), func(n int) {
			if texts[n].lacksSubmitter() {
				texts[n].submitter = s.submitterOf(ctx, texts[n].job)
			}
		})
		texts = slices.DeleteFunc(texts, func(t jobText) bool { return s.Caller.Owns(t.submitter) })
	}
	if len(texts) == 0 {
		return nil
	}
	for _, text := range texts {
		text.hide()
	}
	return undecided
}

// submitterOf returns "" if the submitter is unknown. A sequence of 0 stands for the id's current job.
func (s Service) submitterOf(ctx context.Context, ref queue.JobRef) string {
	job, err := s.Producer.Inspect(ctx, ref.MessageID)
	replaced := ref.StoreSeq != 0 && job.StoreSeq != ref.StoreSeq
	if err != nil || replaced {
		return ""
	}
	return job.Submitter
}

// shownReason returns a reason of a job as the caller may read it.
func (s Service) shownReason(ctx context.Context, job queue.JobDetails, reason string) string {
	_ = s.hideText(ctx, textOf(job.JobInfo, job.Submitter, &reason))
	return reason
}

// DeadLetterReason returns the reason of a dead letter as the caller may read it. Repeating a job's id
// does not make the caller its owner.
func (s Service) DeadLetterReason(ctx context.Context, ref queue.JobRef, reason string) string {
	_ = s.hideText(ctx, jobText{job: ref, deadLetter: true, submitter: s.submitterOf(ctx, ref), reasons: []*string{&reason}})
	return reason
}

func textOf(job queue.JobInfo, submitter string, reasons ...*string) jobText {
	return jobText{job: job.JobRef, deadLetter: job.Status == queue.StatusDeadLettered, submitter: submitter, reasons: reasons}
}

func (job *Record) text() jobText {
	text := textOf(job.JobInfo, job.Submitter, &job.Reason, &job.LastFailure)
	text.progress = &job.Reported.Message
	for i := range job.History {
		text.reasons = append(text.reasons, &job.History[i].Reason)
	}
	return text
}

func textOfSummary(job *endpoint.JobSummary, submitter string) jobText {
	return textOf(job.JobInfo, submitter, &job.Reason, &job.DelayReason)
}

func (s Service) hideInDeadLetters(ctx context.Context, letters []jobjson.DeadLetter) (undecided error) {
	texts := make([]jobText, len(letters))
	for i := range letters {
		texts[i] = jobText{job: RefOf(letters[i]), deadLetter: true, reasons: []*string{&letters[i].Reason}}
	}
	return s.hideText(ctx, texts...)
}

func (s Service) hideInMembers(ctx context.Context, owner string, members []*member) {
	texts := make([]jobText, len(members))
	for i := range members {
		texts[i] = textOfSummary(&members[i].JobSummary, owner)
		if members[i].foreign {
			texts[i].submitter = ""
		}
	}
	_ = s.hideText(ctx, texts...)
}

// HideInStatus removes from the parts of a flow's status what the caller may not read.
func (s Service) HideInStatus(ctx context.Context, report *pb.FlowStats, workers []delivery.WorkerActivity) {
	stall, stallReason := cutStall(report.StallMessage)
	texts := []jobText{
		{reasons: append(flowReasons(report), &stallReason)},
		{job: queue.JobRef{MessageID: report.FailingJob}, reasons: []*string{&report.FailingJobReason}},
	}
	for _, worker := range workers {
		for i, job := range worker.Jobs {
			texts = append(texts, jobText{job: job.Ref, progress: &worker.Jobs[i].Progress.Message})
		}
	}
	_ = s.hideText(ctx, texts...)
	report.StallMessage = stall + stallReason
}

// HideInReport removes every text of a handler from a report to the operator, because a viewer can read
// the conditions that quote it.
func HideInReport(report *pb.FlowStats) {
	stall, stallReason := cutStall(report.StallMessage)
	jobText{reasons: append(flowReasons(report), &stallReason, &report.FailingJobReason)}.hide()
	report.StallMessage = stall + stallReason
}

// flowReasons returns the reasons in a report that name no job.
func flowReasons(report *pb.FlowStats) []*string {
	reasons := []*string{&report.KeyFailure, &report.DelayReason}
	for _, worker := range report.Workers {
		reasons = append(reasons, &worker.BrokenReason, &worker.PauseReason)
	}
	for _, revision := range report.PausedRevisions {
		reasons = append(reasons, &revision.Reason)
	}
	return reasons
}

// cutStall splits off the failure with which the stall of a paused pool ends.
func cutStall(message string) (stall, reason string) {
	_, reason, _ = strings.Cut(message, "failed: ")
	return strings.TrimSuffix(message, reason), reason
}
