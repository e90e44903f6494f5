package client

import (
	"context"
	"errors"
	"net/url"
	"time"
)

// begin decides whether the submission resumes its batch, and notes the batch's cancellations.
func (s *submitter) begin(ctx context.Context) error {
	switch {
	case s.options.Batch == "" && s.options.Resume:
		return errorf(ErrInvalid, "only jobs in a batch can be resumed")
	case s.options.Batch == "":
		return nil
	}
	for {
		err := s.readBatch(ctx)
		if err == nil {
			s.retries.since = time.Time{}
			return nil
		}
		if err := s.awaitRetry(ctx, err); err != nil {
			return err
		}
	}
}

func (s *submitter) readBatch(ctx context.Context) error {
	role, err := s.flow.client.ownerRole(ctx)
	if err != nil {
		return err
	}
	batch, err := fetch[Batch](ctx, s.flow, request{role: role, path: batchPath(s.options.Batch), query: url.Values{"own": {"true"}}})
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	s.resumes, s.cancellations = s.options.Resume || batch.Resumable, &batch.Cancellations
	if s.options.OnStart != nil {
		s.options.OnStart(batch, s.resumes)
	}
	return nil
}

// storeUntilChange is store, but ends with the first job that differs from a success.
func (s *submitter) storeUntilChange(ctx context.Context, chunk []*line) error {
	var changed *Receipt
	comparer := &submitter{flow: s.flow, retries: s.retries, reached: s.reached, options: SubmitOptions{
		CompareOnly: true,
		OnReceipt: func(r Receipt) {
			if changed == nil && r.Error != nil && r.Error.Problem == "id-reused" {
				changed = &r
			}
		},
	}}
	copies := make([]*line, len(chunk))
	for i, l := range chunk {
		copies[i] = new(*l)
	}
	if err := comparer.store(ctx, copies); err != nil {
		return err
	}
	if changed == nil {
		return s.store(ctx, chunk)
	}
	last := changed.Index - chunk[0].receipt.Index
	chunk[last].receipt, chunk[last].answered = *changed, true
	if err := s.store(ctx, chunk[:last+1]); err != nil {
		return err
	}
	return changed.Error
}
