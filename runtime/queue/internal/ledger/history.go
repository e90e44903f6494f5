package ledger

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// MergeHistory returns the latest queue.MaxHistory attempts of earlier and a, without changing
// earlier. The order is by start and number, so a repeat adds nothing even if it is too old to be
// found.
func MergeHistory(earlier []queue.Attempt, a queue.Attempt) []queue.Attempt {
	at, found := slices.BinarySearchFunc(earlier, a, compareAttempts)
	if found {
		return earlier
	}
	merged := slices.Concat(earlier[:at], []queue.Attempt{a}, earlier[at:])
	return merged[max(0, len(merged)-queue.MaxHistory):]
}

func compareAttempts(a, b queue.Attempt) int {
	return cmp.Or(a.StartedAt.Compare(b.StartedAt), cmp.Compare(a.Number, b.Number))
}

// cutAttempt returns a copy of an attempt that is within all limits. History is for people, so it
// never fails a batch.
func cutAttempt(a queue.Attempt) queue.Attempt {
	a.Number, a.StartedAt, a.Duration = min(max(a.Number, 0), math.MaxInt32), clamp(a.StartedAt), max(a.Duration, 0)
	a.Worker, a.Reason, a.Outcome = cut(a.Worker, protocol.MaxIDBytes), CutText(a.Reason), max(a.Outcome, 0)
	a.Output = copyOutput(a.Output, protocol.MaxFailureOutputBytes)
	a.Log, a.Input = copyPart(a.Log, history.MaxLogBytes), copyPart(a.Input, history.MaxInputBytes)
	return a
}

func copyPart(p history.Part, limit int) history.Part {
	size := max(p.Size, int64(len(p.Data)))
	switch {
	case !p.Exists():
		return history.Part{}
	case len(p.Data) > limit:
		return history.Part{Size: size, Loss: history.CutByQueue}
	}
	return history.Part{Data: copyBytes(p.Data), Size: size, Loss: max(p.Loss, 0)}
}

func copyOutput(o protocol.Output, limit int) protocol.Output {
	return protocol.Output{
		ContentType: cut(o.ContentType, protocol.MaxContentTypeBytes),
		Body:        copyBytes(o.Body[:min(len(o.Body), limit)]),
		Size:        max(o.Size, int64(len(o.Body))),
	}
}

// copyBytes returns nil for no bytes, as every store does after a restart.
func copyBytes(b []byte) []byte {
	if len(b) == 0 {
		return nil
	}
	return bytes.Clone(b)
}
