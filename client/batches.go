package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/workpulling/workpulling/internal/kube/access"
	"github.com/workpulling/workpulling/runtime/jobjson"
)

// Batches returns one page of batches, the newest first. It pages like Jobs.
func (f *Flow) Batches(ctx context.Context, after int64, limit int) (Page[Batch], error) {
	return fetch[Page[Batch]](ctx, f, request{role: access.Viewer, path: "batches", query: paged(url.Values{}, after, limit)})
}

// Batch describes a batch.
//
// Here and in the other methods, batch is a Batch.ID, the SubmitOptions.Batch of the caller's own batch,
// or a Batch.Name that only one account uses.
func (f *Flow) Batch(ctx context.Context, batch string) (Batch, error) {
	if batch == "" {
		return Batch{}, errorf(ErrInvalid, "the name of a batch cannot be empty")
	}
	if own, err := f.batchName(ctx, batch); err == nil && own != batch && !isBatchID(batch) {
		if b, err := f.findBatch(ctx, own); !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrInvalid) {
			return b, err
		}
	}
	b, err := f.findBatch(ctx, batch)
	if e, ok := errors.AsType[*Error](err); ok && e.Problem == "no-such-batch" {
		return b, f.noSuchBatch(ctx, batch)
	}
	return b, err
}

// CountLostResults is Batch, and also sets Batch.Results. It makes the producer
// read the whole batch, so do not poll it.
func (f *Flow) CountLostResults(ctx context.Context, batch string) (Batch, error) {
	path, err := f.resolveBatch(ctx, batch)
	if err != nil {
		return Batch{}, err
	}
	return fetch[Batch](ctx, f, request{role: access.Viewer, path: path, query: queryOf("include", "results")})
}

// noSuchBatch suggests the recent batches that other people have given the name.
func (f *Flow) noSuchBatch(ctx context.Context, name string) error {
	const most = 3
	recent, _ := f.Batches(ctx, 0, maxPage) // they are only a hint
	var similar []string
	for _, b := range recent.Items {
		if strings.HasSuffix(b.Name, "/"+name) && len(similar) < most {
			similar = append(similar, strconv.Quote(b.Name))
		}
	}
	if len(similar) > 0 {
		return errorf(ErrNotFound, "you have no batch %q in flow %s; did you mean %s?", name, f.name, strings.Join(similar, " or "))
	}
	return errorf(ErrNotFound, "flow %s has no batch %q: no job has joined it, or it was removed with its results", f.name, name)
}

// findBatch prefers the batch of the account that the caller reads and submits with, if several have the name.
func (f *Flow) findBatch(ctx context.Context, name string) (Batch, error) {
	return fetch[Batch](ctx, f, request{role: access.Viewer, path: batchPath(name)})
}

// batchName puts the caller's name before that of a batch, because people share the accounts that own
// batches, and must not cancel each other's jobs.
func (f *Flow) batchName(ctx context.Context, name string) (string, error) {
	user, err := f.client.backend.user(ctx)
	if err != nil || user == localUser {
		return name, err
	}
	return url.PathEscape(user) + "/" + name, nil
}

func isBatchID(batch string) bool { return strings.Contains(batch, "|") }

func batchPath(batch string) string { return "batches/" + pathSegment(batch) }

// resolveBatch returns the path of a batch by its id, so that each role finds the same one.
func (f *Flow) resolveBatch(ctx context.Context, batch string) (string, error) {
	if isBatchID(batch) {
		return batchPath(batch), nil
	}
	b, err := f.Batch(ctx, batch)
	return batchPath(b.ID), err
}

// CloseBatch says that no more jobs follow, so that the batch can complete. A name stands only for the
// caller's own batch. It outlasts a restart of the producer.
func (f *Flow) CloseBatch(ctx context.Context, batch string) (b Batch, err error) {
	if !isBatchID(batch) {
		batch, err = f.batchName(ctx, batch)
	}
	if err != nil {
		return b, err
	}
	return decode[Batch](f.asOwner(ctx, request{method: http.MethodPost, path: batchPath(batch) + "/close", patient: true}, f.call))
}

// BatchResults returns the outcomes of one page of a batch's jobs, in the order in which they joined it.
// after is a BatchResult.Position. It does not wait for jobs, but outlasts a restart of the producer.
func (f *Flow) BatchResults(ctx context.Context, batch string, after int64, limit int) (Page[BatchResult], error) {
	ctx = access.WithAdminAdvice(ctx)
	path, err := f.resolveBatch(ctx, batch)
	if err != nil {
		return Page[BatchResult]{}, err
	}
	return decode[Page[BatchResult]](f.asOwner(ctx, request{path: path + "/results", query: paged(url.Values{}, after, limit), patient: true}, f.call))
}

// RedriveBatch redrives the dead letters of a batch, and returns how many, also after an error. The
// batch then stays open until the call is repeated.
func (f *Flow) RedriveBatch(ctx context.Context, batch, reason string) (redriven int, err error) {
	ctx = access.WithAdminAdvice(ctx)
	path, err := f.resolveBatch(ctx, batch)
	for after := int64(0); err == nil; {
		var page jobjson.BulkDecision
		page, err = fetch[jobjson.BulkDecision](ctx, f, request{
			role: access.Admin, method: http.MethodPost, path: path + "/redrive", query: paged(url.Values{}, after, 0), reason: &reason,
		})
		redriven, after = redriven+int(page.Done), page.Next
		if after == 0 {
			break
		}
	}
	return redriven, err
}
