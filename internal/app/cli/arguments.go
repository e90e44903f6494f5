package cli

import (
	"context"
	"maps"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/workpulling/workpulling/client"
)

// concurrentArgumentReads keeps a list of many pages from taking over its producer.
const concurrentArgumentReads = 2

// collectWithArguments is collect, and for a table also returns the start of each job's arguments by its sequence.
// It reads those of one page while the next one loads. A list is useful without them, so an error only leaves them out.
func collectWithArguments[F, T any](
	ctx context.Context, flow *client.Flow, out output, p paging, filter F, list lister[F, T], sequenceOf func(T) int64,
) (client.Page[T], map[int64]string, error) {
	if out.format != "" {
		page, err := collect(ctx, p, filter, list)
		return page, nil, err
	}
	var reads errgroup.Group
	reads.SetLimit(concurrentArgumentReads)
	var mu sync.Mutex
	texts := map[int64]string{}
	page, err := collect(ctx, p, filter, func(ctx context.Context, filter F, after int64, limit int) (client.Page[T], error) {
		part, err := list(ctx, filter, after, limit)
		sequences := make([]int64, len(part.Items))
		for i, item := range part.Items {
			sequences[i] = sequenceOf(item)
		}
		reads.Go(func() error {
			found, _ := flow.Arguments(ctx, sequences)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(texts, found)
			return nil
		})
		return part, err
	})
	_ = reads.Wait()
	return page, texts, err
}
