package producer

import (
	"context"
	"errors"
	"slices"

	"github.com/workpulling/workpulling/internal/kube/flowreport"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/sidecar/intake"
)

// flow implements intake.Flow by forwarding to the member's producer. On a standby, job operations
// return endpoint.ErrUnavailable.
type flow struct{ member *member }

var _ interface {
	intake.Flow
	intake.ProgressReporter
	intake.ProducerSource
	flowreport.Reporter
} = flow{}

// Producer implements intake.ProducerSource.
func (f flow) Producer() *endpoint.Producer { return f.member.producer() }

// Report implements flowreport.Reporter.
func (f flow) Report(ctx context.Context) (flowstate.Flow, *protocolv1.FlowStats, error) {
	document := f.member.sources.document()
	report, err := f.member.report(ctx, document, "")
	return flowstate.FlowOfDocument(document), report, err
}

// Progress implements intake.ProgressReporter.
func (f flow) Progress(ctx context.Context, ref queue.JobRef) (endpoint.JobProgress, error) {
	if p := f.member.producer(); p != nil {
		return p.Progress(ctx, ref)
	}
	return endpoint.JobProgress{}, endpoint.ErrUnavailable
}

// SubmitBatch implements intake.Flow.
func (f flow) SubmitBatch(ctx context.Context, entries []endpoint.Submission) []endpoint.Answer {
	var answers []endpoint.Answer
	if p := f.member.producer(); p != nil {
		answers = p.SubmitBatch(ctx, entries)
	} else {
		answers = slices.Repeat([]endpoint.Answer{{Err: endpoint.ErrUnavailable}}, len(entries))
	}
	unavailable := func(a endpoint.Answer) bool { return errors.Is(a.Err, endpoint.ErrUnavailable) }
	if slices.ContainsFunc(answers, unavailable) && f.member.loadLacksMemory(ctx) {
		for i, a := range answers {
			if unavailable(a) {
				answers[i].Err = errors.Join(a.Err, queue.ErrNoMemory)
			}
		}
	}
	return answers
}

// Wait implements intake.Flow.
func (f flow) Wait(ctx context.Context, ref queue.JobRef) (endpoint.Settled, error) {
	if p := f.member.producer(); p != nil {
		return p.Wait(ctx, ref)
	}
	return endpoint.Settled{}, endpoint.ErrUnavailable
}

// Lookup implements intake.Flow.
func (f flow) Lookup(ctx context.Context, messageID string) (queue.JobState, error) {
	if p := f.member.producer(); p != nil {
		return p.Lookup(ctx, messageID)
	}
	return queue.JobState{}, endpoint.ErrUnavailable
}

// ListDeadLetters implements intake.Flow.
func (f flow) ListDeadLetters(ctx context.Context, after int64, limit int) ([]queue.DeadLetter, error) {
	if p := f.member.producer(); p != nil {
		return p.ListDeadLetters(ctx, after, limit)
	}
	return nil, endpoint.ErrUnavailable
}

// ReadJob implements intake.Flow.
func (f flow) ReadJob(ctx context.Context, seq int64) (protocol.Job, error) {
	if p := f.member.producer(); p != nil {
		return p.ReadJob(ctx, seq)
	}
	return protocol.Job{}, endpoint.ErrUnavailable
}

// Redrive implements intake.Flow.
func (f flow) Redrive(ctx context.Context, ref queue.JobRef, audit string) error {
	if p := f.member.producer(); p != nil {
		return p.Redrive(ctx, ref, audit)
	}
	return endpoint.ErrUnavailable
}

// Drop implements intake.Flow.
func (f flow) Drop(ctx context.Context, ref queue.JobRef, audit string) error {
	if p := f.member.producer(); p != nil {
		return p.Drop(ctx, ref, audit)
	}
	return endpoint.ErrUnavailable
}

// ListOrphans implements intake.Flow.
func (f flow) ListOrphans(ctx context.Context, after int64, limit int) ([]queue.JobInfo, error) {
	if p := f.member.producer(); p != nil {
		return p.ListOrphans(ctx, after, limit)
	}
	return nil, endpoint.ErrUnavailable
}

// AcceptOrphan implements intake.Flow.
func (f flow) AcceptOrphan(ctx context.Context, ref queue.JobRef, audit string) error {
	if p := f.member.producer(); p != nil {
		return p.AcceptOrphan(ctx, ref, audit)
	}
	return endpoint.ErrUnavailable
}

// ListAudit implements intake.Flow.
func (f flow) ListAudit(ctx context.Context, after uint64, limit int) ([]queue.AuditLine, error) {
	if p := f.member.producer(); p != nil {
		return p.ListAudit(ctx, after, limit)
	}
	return nil, endpoint.ErrUnavailable
}
