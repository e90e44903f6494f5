package local

import (
	"context"
	"slices"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
)

// ReadTypes implements queue.FeatureQueue.
func (q *Queue) ReadTypes(ctx context.Context, seqs []int64) ([]string, error) {
	seqs = slices.Clone(seqs)
	return readView(ctx, q, func(v *view) ([]string, error) {
		held := make([][]byte, len(seqs))
		inTree := make([]bool, len(seqs))
		for i, seq := range seqs {
			held[i], inTree[i] = v.job(seq)
		}
		t, err := v.tree()
		if err != nil {
			return nil, err
		}
		types := make([]string, len(seqs))
		for i, seq := range seqs {
			if inTree[i] {
				types[i] = t.jobType(seq)
			} else if job, _, ok := decodeJobHead(held[i]); ok {
				types[i] = cloudevents.TypeOf(job.Headers)
			}
		}
		return types, nil
	})
}

// jobType reads only the parts of a job that hold its headers.
func (t *table) jobType(seq int64) string {
	var fields []byte
	for part := range maxParts {
		key := partKey(seqKey(seq), part)
		chunk, err := unseal(key, t.jobs.Get(key))
		if err != nil {
			break
		}
		r := newReader(chunk)
		if part == 0 {
			r.Count() // of the parts
		}
		fields = append(fields, r.Rest...)
		if job, _, ok := decodeJobHead(fields); ok {
			return cloudevents.TypeOf(job.Headers)
		}
	}
	return ""
}
