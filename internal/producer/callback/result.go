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
	// maxReadBytes ends one read of results, because each may have several MiB.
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
// none. It reads many results at once, so that the queue's latency does not limit the rate of callbacks.
func readResults(ctx context.Context, flow Flow, attempts []attempt, send func(attempt, *result, error)) {
	var confirmed []attempt
	var ids []string
	for _, a := range attempts {
		if a.Status == queue.StatusConfirmed {
			confirmed, ids = append(confirmed, a), append(ids, a.MessageID)
		} else {
			send(a, nil, nil)
		}
	}
	for len(ids) > 0 {
		stored, err := flow.Results(ctx, ids, maxReadBytes)
		if errors.Is(err, queue.ErrConflict) && len(ids) > 1 { // a damaged result must not hold up the others
			for i := range confirmed {
				readResults(ctx, flow, confirmed[i:i+1], send)
			}
			return
		}
		if err != nil {
			stored = make([]queue.StoredResult, len(ids))
		}
		for i, a := range confirmed[:len(stored)] {
			switch {
			case errors.Is(err, endpoint.ErrUnavailable):
				send(a, nil, queueError(err))
			case stored[i].JobRef == a.JobRef: // otherwise another job with the id has left it
				send(a, resultOf(stored[i].JobResult), nil)
			default:
				send(a, nil, nil)
			}
		}
		confirmed, ids = confirmed[len(stored):], ids[len(stored):]
	}
}

func resultOf(stored queue.JobResult) *result {
	r := &result{ContentType: stored.ContentType, Size: stored.Size}
	r.Omitted, _ = stored.Omitted.Split()
	switch {
	case len(stored.Body) > maxInlineBytes:
		r.Omitted = omittedNotInline
	case utf8.Valid(stored.Body):
		r.Text = string(stored.Body)
	default:
		r.Base64 = stored.Body
	}
	return r
}
