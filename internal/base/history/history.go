// Package history holds what spec.history keeps of an attempt: the end of its log and, for a success,
// the job's input. Both are as confidential as a payload. They are for people, so whatever does not
// fit is left out, and never fails or delays an outcome.
package history

// The bounds of one attempt's parts.
const (
	MaxLogBytes   = 4 << 10
	MaxInputBytes = 4 << 10
)

// Settings say which parts a flow keeps.
type Settings struct{ Logs, Inputs bool }

// Any reports whether a part is kept.
func (s Settings) Any() bool { return s.Logs || s.Inputs }

// Part is a log or an input. The zero value means that there is none.
type Part struct {
	// Data is the end of a log, or a whole input. It is empty if there is a Loss.
	Data []byte
	// Size is the length of the whole.
	Size int64
	Loss Loss
}

// Exists reports whether the part has data or has lost it.
func (p Part) Exists() bool { return len(p.Data) > 0 || p.Loss != 0 }

func (p Part) drop(cause Loss) Part {
	if len(p.Data) == 0 {
		return p
	}
	return Part{Size: p.Size, Loss: cause}
}

// Parts are those of one attempt.
type Parts struct{ Log, Input Part }

// Bytes returns the size of the data, or 0 for nil.
func (p *Parts) Bytes() int {
	if p == nil {
		return 0
	}
	return len(p.Log.Data) + len(p.Input.Data)
}

// Drop replaces the data with the cause of its loss.
func (p *Parts) Drop(cause Loss) { *p = Parts{p.Log.drop(cause), p.Input.drop(cause)} }

// Select returns what the settings and the bounds allow of a worker's parts, which may be nil.
func (s Settings) Select(sent *Parts) (kept Parts) {
	if sent == nil {
		sent = &Parts{Part{Loss: NotSent}, Part{Loss: NotSent}}
	}
	if s.Logs {
		kept.Log = sent.Log
		kept.Log.Data = last(sent.Log.Data, MaxLogBytes)
	}
	if s.Inputs {
		kept.Input = sent.Input
	}
	if size := max(kept.Input.Size, int64(len(kept.Input.Data))); size > MaxInputBytes {
		kept.Input = Part{Size: size, Loss: TooLarge}
	}
	return kept
}

func last(data []byte, n int) []byte { return data[max(0, len(data)-n):] }

// Loss says why a part was not kept.
type Loss int64

// Queues store these values.
const (
	NotSent Loss = iota + 1
	TooLarge
	OverAllowance
	NoMemory
	CutByQueue
)

var lossTexts = map[Loss]string{
	NotSent:       "the worker did not send it, because it was lost, had to reconnect or runs an older runtime",
	TooLarge:      "with its headers it exceeds 4 KiB; pass large data by reference",
	OverAllowance: "the flow had used up its allowance for history, or the half that retries may use; log less, or keep finished jobs for a shorter time",
	NoMemory:      "the producer had no memory for it; log less, or raise the producer's memory limit",
	CutByQueue:    "a custom queue, or the import of an older release, has cut it",
}

// String returns the cause and any remedy, or "" for no loss.
func (l Loss) String() string { return lossTexts[l] }
