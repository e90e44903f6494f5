package local

import (
	"encoding/binary"

	"github.com/workpulling/workpulling/runtime/queue"
)

// series describes attachments that are numbered in the order of their arrival.
type series struct {
	floor int64 // all numbers up to this one are removed
	last  int64
	count int64
}

func (s *series) add() int64 {
	s.last++
	s.count++
	return s.last
}

// outcomes is the part of the state that counts results and callbacks.
type outcomes struct {
	results, callbacks series
	resultBytes        int64 // as in queue.ResultTotals
}

func (o *outcomes) fields() [7]*int64 {
	return [...]*int64{
		&o.results.floor, &o.results.last, &o.results.count, &o.resultBytes, &o.callbacks.floor, &o.callbacks.last, &o.callbacks.count,
	}
}

func (o *outcomes) series(k kind) series {
	if k == kindCallback {
		return o.callbacks
	}
	return o.results
}

// countResults never goes below zero, in case damage has hidden a size.
func (o *outcomes) countResults(results, bytes int64) {
	o.results.count = max(o.results.count+results, 0)
	o.resultBytes = max(o.resultBytes+bytes, 0)
	if o.results.count == 0 {
		o.resultBytes = 0
	}
}

func (o *outcomes) resultTotals() queue.ResultTotals {
	return queue.ResultTotals{Results: o.results.count, Bytes: o.resultBytes}
}

func appendOutcomes(b []byte, o outcomes) []byte {
	for _, n := range o.fields() {
		b = binary.AppendUvarint(b, uint64(*n))
	}
	return b
}

func (r *reader) outcomes() (o outcomes) {
	for _, n := range o.fields() {
		*n = int64(r.Count())
	}
	return o
}

// nextNumber returns the lowest number of a result or callback above after, or 0.
func (v *view) nextNumber(k kind, o *outcomes, after int64) (int64, error) {
	t, err := v.tree()
	if err != nil {
		return 0, err
	}
	// Up to lastInTree, a seek skips the gaps. The few higher numbers were issued in the memtables and
	// are probed one by one.
	s, lastInTree := o.series(k), v.memtables[len(v.memtables)-1].initialOutcomes.series(k).last
	for n := max(min(after, s.last), s.floor) + 1; n <= s.last; n++ {
		found := int64(0)
		if n <= lastInTree {
			found = t.nextAttachment(k, n)
			if found == 0 || found > lastInTree {
				n = lastInTree
				continue
			}
			n = found
		}
		value, buffered := v.bufferedAttachment(k.key(n))
		if value != nil || !buffered && (found > 0 || t.nextAttachment(k, n) == n) {
			return n, nil
		}
	}
	return 0, nil
}
