package harness

import "sync"

// Owner returns the producer that owns a shared queue, and its epoch. The epoch is 0 while the
// producer loads the queue. Both results are zero if no producer that answers reports the queue.
//
// A producer that was paused across a takeover reports the queue until it learns of the new owner,
// so the highest epoch decides, and only a higher epoch proves a takeover.
func Owner[Pod any](producers []Pod, scrape func(Pod) (Metrics, error)) (owner Pod, epoch uint64) {
	scraped := make([]Metrics, len(producers))
	var scrapes sync.WaitGroup
	for i, p := range producers {
		scrapes.Go(func() { scraped[i], _ = scrape(p) }) // a paused producer does not answer
	}
	scrapes.Wait()
	for i, metrics := range scraped {
		reported := uint64(metrics.Total("workpulling_flow_epoch"))
		if metrics.Total("workpulling_flow_member_active") == 1 && reported >= epoch {
			owner, epoch = producers[i], reported
		}
	}
	return owner, epoch
}
