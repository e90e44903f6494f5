package local

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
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

// resultHead is a result without its body, so that trimming reads no bodies.
type resultHead struct {
	queue.StoredResult
	bodyBytes int
}

// newResult counts a result as the newest and returns its attachments.
func (o *outcomes) newResult(r queue.StoredResult) []attachment {
	n, body := o.results.add(), r.Body
	o.resultBytes += ledger.ResultBytes(&r)
	r.Body = nil
	attachments := []attachment{
		{kindResult.key(n), ledger.AppendResult(binary.AppendUvarint(nil, uint64(len(body))), &r)},
		{resultIDKey(r.MessageID), seqKey(n)},
	}
	if len(body) > 0 {
		attachments = append(attachments, attachment{kindResultBody.key(n), body})
	}
	return attachments
}

// ignoringDamage reads an attachment, and treats a damaged one as absent.
func (read attachmentReader) ignoringDamage(key attachmentKey) ([]byte, error) {
	value, err := read(key)
	if errors.Is(err, errRecord) {
		return nil, nil
	}
	return value, err
}

// resultNumber returns 0 if the id has no result.
func (read attachmentReader) resultNumber(id string) (int64, error) {
	value, err := read.ignoringDamage(resultIDKey(id))
	return keySeq(value), err
}

// resultHead returns a head without an id if it is absent or damaged.
func (read attachmentReader) resultHead(n int64) (resultHead, error) {
	value, err := read.ignoringDamage(kindResult.key(n))
	r := newReader(value)
	head := resultHead{bodyBytes: r.Count()}
	head.StoredResult, _ = ledger.DecodeResult(r.Rest)
	return head, err
}

// resultOf returns the number and the head of an id's result. The head is as from resultHead.
func (read attachmentReader) resultOf(id string) (int64, resultHead, error) {
	n, err := read.resultNumber(id)
	if n == 0 {
		return 0, resultHead{}, err
	}
	head, err := read.resultHead(n)
	return n, head, err
}

// result returns the result for a head, with its body.
func (read attachmentReader) result(n int64, head resultHead) (queue.StoredResult, error) {
	if head.bodyBytes == 0 {
		return head.StoredResult, nil
	}
	body, err := read.ignoringDamage(kindResultBody.key(n))
	if len(body) == head.bodyBytes {
		head.Body = bytes.Clone(body)
	} else {
		head.Omitted = queue.OmittedDamaged
	}
	return head.StoredResult, err
}

func (read attachmentReader) callback(n int64) (queue.Callback, error) {
	value, err := read(kindCallback.key(n))
	if errors.Is(err, errRecord) {
		return queue.Callback{}, fmt.Errorf("%w: callback %d: %w", queue.ErrConflict, n, err)
	} else if err != nil {
		return queue.Callback{}, err
	}
	return ledger.DecodeCallback(value)
}

// ReadResult implements queue.FeatureQueue.
func (q *Queue) ReadResult(ctx context.Context, messageID string) (queue.StoredResult, bool, error) {
	results, err := q.ReadResults(ctx, []string{messageID}, math.MaxInt64)
	if err != nil {
		return queue.StoredResult{}, false, err
	}
	return results[0], results[0].MessageID != "", nil
}

// ReadResults implements queue.FeatureQueue.
func (q *Queue) ReadResults(ctx context.Context, ids []string, maxBytes int64) ([]queue.StoredResult, error) {
	ids = slices.Clone(ids)
	return readView(ctx, q, func(v *view) ([]queue.StoredResult, error) {
		read, err := v.resultReader(ids)
		if err != nil {
			return nil, err
		}
		return ledger.ReadEachResult(ids, maxBytes, func(id string) (queue.StoredResult, bool, error) {
			n, head, err := read.resultOf(id)
			result := head.StoredResult
			if err == nil && maxBytes != queue.WithoutBodies {
				result, err = read.result(n, head)
			}
			return result, result.MessageID != "", cmp.Or(err, ctx.Err())
		})
	})
}

// resultReader reads the results of some ids without blocking the writer. A result changes only together
// with its entry in the index, so the tree is current for each id that the memtables lack.
func (v *view) resultReader(ids []string) (attachmentReader, error) {
	buffered := map[attachmentKey][]byte{}
	for _, id := range ids {
		number, ok := v.bufferedAttachment(resultIDKey(id))
		if !ok {
			continue
		}
		buffered[resultIDKey(id)] = number
		n := keySeq(number)
		for _, key := range [...]attachmentKey{kindResult.key(n), kindResultBody.key(n)} {
			if value, ok := v.bufferedAttachment(key); ok {
				buffered[key] = value
			}
		}
	}
	t, err := v.tree()
	return func(key attachmentKey) ([]byte, error) {
		if value, ok := buffered[key]; ok {
			return value, nil
		}
		return t.attachment(key)
	}, err
}

// TrimResults implements queue.FeatureQueue.
func (q *Queue) TrimResults(ctx context.Context, epoch queue.Epoch, bounds queue.ResultBounds, limit int) (int, queue.ResultTotals, error) {
	var removed int
	var left queue.ResultTotals
	err := q.write(ctx, epoch, 0, func(d *draft, now time.Time) error {
		return d.atomically(func() (err error) {
			var trimmedTo time.Time
			removed, trimmedTo, err = d.trimResults(bounds, min(limit, maxMemtableRows), now)
			left = d.state.resultTotals()
			left.TrimmedTo = trimmedTo
			return err
		})
	})
	if err != nil {
		return 0, queue.ResultTotals{}, err
	}
	return removed, left, nil
}

func (d *draft) trimResults(bounds queue.ResultBounds, limit int, now time.Time) (removed int, trimmedTo time.Time, _ error) {
	for o := &d.state.outcomes; removed < limit; removed++ {
		n, err := d.nextNumber(kindResult, o, 0)
		if n == 0 {
			return removed, trimmedTo, err
		}
		head, err := attachmentReader(d.attachment).resultHead(n)
		if err != nil || head.MessageID != "" && !ledger.ResultOutside(head.StoredAt, o.resultTotals(), bounds, now) {
			return removed, trimmedTo, err
		}
		if err := d.removeResult(n, head); err != nil {
			return removed, trimmedTo, err
		}
		o.results.floor = n
		trimmedTo = cmp.Or(head.StoredAt, trimmedTo) // a damaged head has no time
	}
	return removed, trimmedTo, nil
}

func (d *draft) removeResult(n int64, head resultHead) error {
	read := attachmentReader(d.attachment)
	if head.MessageID == "" {
		body, err := read.ignoringDamage(kindResultBody.key(n))
		if err != nil {
			return err
		}
		head.bodyBytes = len(body)
	} else if indexed, err := read.resultNumber(head.MessageID); err != nil {
		return err
	} else if indexed <= n { // else damage to the index has let a newer result in beside this one
		d.attach(attachment{attachmentKey: resultIDKey(head.MessageID)})
	}
	d.attach(attachment{attachmentKey: kindResult.key(n)}, attachment{attachmentKey: kindResultBody.key(n)})
	o := &d.state.outcomes
	o.resultBytes = max(o.resultBytes-queue.ResultOverhead-int64(head.bodyBytes), 0)
	o.results.count = max(o.results.count-1, 0)
	if o.results.count == 0 {
		o.resultBytes = 0 // in case damage has hidden a size
	}
	return nil
}

// ListCallbacks implements queue.FeatureQueue.
func (q *Queue) ListCallbacks(ctx context.Context, after int64, limit int) ([]queue.Callback, int64, error) {
	var pending int64
	callbacks, err := readView(ctx, q, func(v *view) (callbacks []queue.Callback, err error) {
		v = v.locked()
		o := &v.memtables[0].state.outcomes
		for pending = o.callbacks.count; len(callbacks) < limit; {
			after, err = v.nextNumber(kindCallback, o, after)
			if after == 0 {
				break
			}
			callback, err := attachmentReader(v.attachment).callback(after)
			if err != nil {
				return nil, err
			}
			callbacks = append(callbacks, callback)
		}
		return callbacks, err
	})
	if err != nil {
		return nil, 0, err
	}
	return callbacks, pending, nil
}

// RemoveCallbacks implements queue.FeatureQueue.
func (q *Queue) RemoveCallbacks(ctx context.Context, epoch queue.Epoch, numbers []int64) error {
	numbers = slices.Clone(numbers)
	return q.write(ctx, epoch, 0, func(d *draft, _ time.Time) error {
		return d.atomically(func() error { return d.removeCallbacks(numbers) })
	})
}

func (d *draft) removeCallbacks(numbers []int64) error {
	o := &d.state.outcomes
	for _, n := range numbers {
		switch value, err := d.attachment(kindCallback.key(n)); {
		case value != nil || errors.Is(err, errRecord):
			d.attach(attachment{attachmentKey: kindCallback.key(n)})
			o.callbacks.count--
		case err != nil:
			return err
		}
	}
	oldest, err := d.nextNumber(kindCallback, o, 0)
	o.callbacks.floor = o.callbacks.last
	if oldest > 0 {
		o.callbacks.floor = oldest - 1
	}
	return err
}
