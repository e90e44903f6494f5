package callback

import (
	"context"
	"errors"
	"unicode/utf8"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	// maxInlineBytes keeps a request below the 100 kB that common frameworks accept by default.
	maxInlineBytes = 64 << 10
	// omittedNotInline marks a stored result that is too large for a request.
	omittedNotInline queue.Omission = "not-inline"
	// maxReadBytes ends one read of results.
	maxReadBytes = 1 << 20
)

// result has Text or Base64, unless it is empty or Omitted.
type result struct {
	ContentType string         `json:"contentType,omitempty"`
	Size        int64          `json:"size"`
	Text        string         `json:"text,omitempty"`
	Base64      []byte         `json:"base64,omitempty"`
	Omitted     queue.Omission `json:"omitted,omitempty"`
}

// readResults calls send once for each attempt, with its job's result or with nil if the flow keeps
// none. It reads many results at once, so that the queue's latency does not limit the rate of callbacks,
// and their sizes first, so that a body that is not sent delays nothing.
func readResults(ctx context.Context, flow Flow, attempts []attempt, send func(attempt, *result, error)) {
	var confirmed, inline []attempt
	for _, a := range attempts {
		if a.Status == queue.StatusConfirmed {
			confirmed = append(confirmed, a)
		} else {
			send(a, nil, nil)
		}
	}
	readPages(ctx, flow, confirmed, queue.WithoutBodies, func(a attempt, head *result, err error) {
		if head != nil && head.Omitted == "" {
			inline = append(inline, a)
		} else {
			send(a, head, err)
		}
	})
	readPages(ctx, flow, inline, maxReadBytes, send)
}

// readPages calls visit once for each attempt. maxBytes is as in Flow.Results.
func readPages(ctx context.Context, flow Flow, attempts []attempt, maxBytes int64, visit func(attempt, *result, error)) {
	var ids []string
	for _, a := range attempts {
		ids = append(ids, a.MessageID)
	}
	for len(ids) > 0 {
		stored, err := flow.Results(ctx, ids, maxBytes)
		if errors.Is(err, queue.ErrConflict) && len(ids) > 1 { // a damaged result must not hold up the others
			for i := range attempts {
				readPages(ctx, flow, attempts[i:i+1], maxBytes, visit)
			}
			return
		}
		if err != nil {
			stored = make([]queue.StoredResult, len(ids))
		}
		for i, a := range attempts[:len(stored)] {
			switch {
			case errors.Is(err, endpoint.ErrUnavailable):
				visit(a, nil, queueError(err))
			case stored[i].JobRef == a.JobRef: // otherwise another job with the id has left it
				visit(a, resultOf(stored[i].JobResult), nil)
			default:
				visit(a, nil, nil)
			}
		}
		attempts, ids = attempts[len(stored):], ids[len(stored):]
	}
}

func resultOf(stored queue.JobResult) *result {
	r := &result{ContentType: stored.ContentType, Size: stored.Size}
	r.Omitted, _ = stored.Omitted.Split()
	switch {
	case r.Omitted != "":
	case max(stored.Size, int64(len(stored.Body))) > maxInlineBytes:
		r.Omitted = omittedNotInline
	case utf8.Valid(stored.Body):
		r.Text = string(stored.Body)
	default:
		r.Base64 = stored.Body
	}
	return r
}
