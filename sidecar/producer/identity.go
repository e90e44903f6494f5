package producer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue"
)

// ErrQueueChanged ends Sidecar.Run when the configuration names another queue.
var ErrQueueChanged = errors.New("the flow's queue id has changed")

const (
	// queueIDAnnotation is v1alpha1.AnnotationQueueID; the sidecar does not link the API.
	queueIDAnnotation = "workpulling.dev/queue-id"
	// strandedInterval is how often a shared store is searched for stranded queues.
	strandedInterval = 30 * time.Second
)

func queueID(document runtimeconfig.Producer) string {
	return cmp.Or(document.QueueID, document.FlowUID)
}

// queueIdentity is the queue that the sidecar opens, and what it found of other queues.
type queueIdentity struct {
	id         string
	flow       queue.FlowName
	log        logr.Logger
	onStranded func(queue.Summary) // may be nil

	mu       sync.Mutex
	foreign  bool
	stranded []queue.Summary
	searched time.Time
}

// noteOpen records the result of opening the queue. It returns err, with the remedy if the queue
// is foreign.
func (q *queueIdentity) noteOpen(err error) error {
	found, foreign := errors.AsType[*queue.ForeignError](err)
	q.mu.Lock()
	q.foreign, q.searched = foreign, time.Time{}
	q.mu.Unlock()
	var stranded []queue.Summary
	switch {
	case !foreign:
	case !found.Flow.IsZero() && found.Flow != q.flow:
		err = fmt.Errorf("%w, not to %q, and was left untouched; remove the annotation %s from a copied manifest and give it no copied volume, "+
			"or move the jobs with `workpulling queue export` and `import`", err, q.flow, queueIDAnnotation)
	case found.QueueID == q.id:
		err = fmt.Errorf("%w and may still be in use; remove the annotation %s from a copied manifest, or, if the queue's own flow is gone, "+
			"run `/workpulling/sidecar claim-queue --flow %s %q` in a producer pod", err, queueIDAnnotation, q.flow, q.id)
	default:
		err = fmt.Errorf("the volume holds queue %q, not %q", found.QueueID, q.id)
		if q.onStranded == nil {
			err = fmt.Errorf("%w; to use it, set the flow's annotation %s to %q", err, queueIDAnnotation, found.QueueID)
		}
		stranded = append(stranded, found.Summary) // even if empty: it keeps the flow from starting
	}
	q.setStranded(stranded)
	return err
}

// searchStranded looks for stranded queues, at most once in strandedInterval.
func (q *queueIdentity) searchStranded(ctx context.Context, back queue.WorkQueue) {
	lister, ok := back.(queue.StrandedLister)
	if !ok {
		return
	}
	now := time.Now() //nolint:forbidigo // pacing of queries
	q.mu.Lock()
	due := now.Sub(q.searched) >= strandedInterval
	if due {
		q.searched = now
	}
	q.mu.Unlock()
	if !due {
		return
	}
	if found, err := lister.ListStranded(ctx); err == nil {
		q.setStranded(found)
	} else if ctx.Err() == nil {
		q.log.Error(err, "Cannot look for jobs under other queue ids; the flow's own jobs are not affected")
	}
}

func (q *queueIdentity) setStranded(found []queue.Summary) {
	q.mu.Lock()
	known := q.stranded
	q.stranded = found
	q.mu.Unlock()
	for _, s := range found {
		if q.onStranded != nil && !slices.ContainsFunc(known, func(k queue.Summary) bool { return k.QueueID == s.QueueID }) {
			q.onStranded(s)
		}
	}
}

// addTo adds the queue's id and any foreign or stranded queues to a report.
func (q *queueIdentity) addTo(out *protocolv1.FlowStats) {
	q.mu.Lock()
	defer q.mu.Unlock()
	out.QueueId = q.id
	if q.foreign && !out.QueueAvailable {
		out.QueueCode = runtimeconfig.QueueForeign
	}
	for _, s := range q.stranded {
		out.StrandedQueues = append(out.StrandedQueues, &protocolv1.StrandedQueue{QueueId: s.QueueID, Jobs: s.Jobs, DeadLetters: s.DeadLetters})
	}
}
