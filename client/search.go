package client

import (
	"context"
	"net/url"
	"slices"
	"strconv"

	"github.com/workpulling/workpulling/internal/kube/access"
	"github.com/workpulling/workpulling/runtime/jobjson"
)

type (
	// SearchPage is one step of a search: its matches, newest first, and what it has covered.
	SearchPage = jobjson.SearchPage
	// Unsearched counts the jobs that a search could not read, by cause.
	Unsearched = jobjson.Unsearched
)

// argumentsPerRequest is the most that a producer takes.
const argumentsPerRequest = 200

// Search runs one step, of about a quarter of a second, of a search for the jobs whose arguments contain
// a text in any letter case. before is 0 at first, and then the Next of the previous step. The limit is
// that of Jobs. It needs the right to read payloads.
func (f *Flow) Search(ctx context.Context, text string, filter JobFilter, before int64, limit int) (SearchPage, error) {
	if text == "" {
		return SearchPage{}, errorf(ErrInvalid, "the text to search for cannot be empty")
	}
	query := paged(filter.query(), 0, limit)
	query.Set("contains", text)
	if before > 0 {
		query.Set("before", strconv.FormatInt(before, 10))
	}
	if filter.Batch != "" {
		batch, err := f.Batch(ctx, filter.Batch)
		if err != nil {
			return SearchPage{}, err
		}
		query.Set("batch", batch.ID)
	}
	return fetch[SearchPage](ctx, f, request{role: access.Admin, path: "search", query: query})
}

// Arguments returns the start of the jobs' data by their sequences. It leaves out a job whose data is
// gone, above 256 KiB or not text, and all jobs if the caller may not read payloads.
func (f *Flow) Arguments(ctx context.Context, sequences []int64) (map[int64]string, error) {
	texts := map[int64]string{}
	for part := range slices.Chunk(sequences, argumentsPerRequest) {
		query := url.Values{}
		for _, sequence := range part {
			query.Add("sequence", strconv.FormatInt(sequence, 10))
		}
		page, err := fetch[Page[jobjson.Arguments]](ctx, f, request{role: access.Viewer, path: "arguments", query: query})
		if err != nil {
			return nil, err
		}
		for _, item := range page.Items {
			texts[item.Sequence] = item.Text
		}
	}
	return texts, nil
}
