package memory

import (
	"bytes"
	"cmp"
	"container/list"
	"context"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// results holds the stored results in the order of their commits. The zero value is empty.
type results struct {
	order  list.List // of *queue.StoredResult
	byID   map[string]*list.Element
	totals queue.ResultTotals
}

func resultOf(e *list.Element) *queue.StoredResult { return e.Value.(*queue.StoredResult) }

func (r *results) put(result queue.StoredResult) {
	r.removeOf(result.MessageID)
	if r.byID == nil {
		r.byID = map[string]*list.Element{}
	}
	r.byID[result.MessageID] = r.order.PushBack(&result)
	r.totals.Results++
	r.totals.Bytes += ledger.ResultBytes(&result)
}

func (r *results) removeOf(messageID string) {
	if e := r.byID[messageID]; e != nil {
		r.remove(e)
	}
}

func (r *results) remove(e *list.Element) {
	result := resultOf(e)
	r.order.Remove(e)
	delete(r.byID, result.MessageID)
	r.totals.Results--
	r.totals.Bytes -= ledger.ResultBytes(result)
}

// ReadResult implements queue.FeatureQueue.
func (q *Queue) ReadResult(ctx context.Context, messageID string) (result queue.StoredResult, ok bool, err error) {
	err = q.read(ctx, func() {
		if e := q.results.byID[messageID]; e != nil {
			result, ok = *resultOf(e), true
		}
	})
	result.Body = bytes.Clone(result.Body) // a stored body never changes, so this needs no lock
	return result, ok, err
}

// ReadResults implements queue.FeatureQueue.
func (q *Queue) ReadResults(ctx context.Context, ids []string, maxBytes int64) ([]queue.StoredResult, error) {
	return ledger.ReadEachResult(ids, maxBytes, func(id string) (queue.StoredResult, bool, error) { return q.ReadResult(ctx, id) })
}

// TrimResults implements queue.FeatureQueue.
func (q *Queue) TrimResults(
	ctx context.Context, epoch queue.Epoch, bounds queue.ResultBounds, limit int,
) (removed int, left queue.ResultTotals, err error) {
	err = q.write(ctx, epoch, func(now time.Time) error {
		for ; removed < limit; removed++ {
			oldest := q.results.order.Front()
			if oldest == nil || !ledger.ResultOutside(resultOf(oldest).StoredAt, q.results.totals, bounds, now) {
				break
			}
			left.TrimmedTo = resultOf(oldest).StoredAt
			q.results.remove(oldest)
		}
		left.Results = q.results.totals.Results
		left.Bytes = q.results.totals.Bytes
		return nil
	})
	return removed, left, err
}

// callbacks holds the undelivered callbacks. They are encoded, which halves their size.
type callbacks struct {
	// all ascends by number. A removed one stays, without data, until half of all are removed.
	all     []callback
	pending int
	bytes   int
	last    int64
}

type callback struct {
	number int64
	data   []byte
}

func (c *callbacks) add(value queue.Callback) {
	c.last++
	value.Number = c.last
	data := bytes.Clone(ledger.AppendCallback(make([]byte, 0, 256), &value))
	c.all = append(c.all, callback{c.last, data})
	c.pending++
	c.bytes += sizeOf(data)
}

func (c *callbacks) find(number int64) (int, bool) {
	return slices.BinarySearchFunc(c.all, number, func(c callback, number int64) int { return cmp.Compare(c.number, number) })
}

func (c *callbacks) remove(numbers []int64) {
	for _, number := range numbers {
		if i, ok := c.find(number); ok && c.all[i].data != nil {
			c.pending--
			c.bytes -= sizeOf(c.all[i].data)
			c.all[i].data = nil
		}
	}
	if 2*c.pending < len(c.all) {
		c.all = append([]callback(nil), slices.DeleteFunc(c.all, func(c callback) bool { return c.data == nil })...)
	}
}

func (c *callbacks) list(after int64, limit int) (found []queue.Callback) {
	start, exact := c.find(after)
	if exact {
		start++
	}
	for _, each := range c.all[start:] {
		if len(found) >= limit {
			break
		}
		if each.data != nil {
			value, _ := ledger.DecodeCallback(each.data) // add has encoded it
			found = append(found, value)
		}
	}
	return found
}

// ListCallbacks implements queue.FeatureQueue.
func (q *Queue) ListCallbacks(ctx context.Context, after int64, limit int) (found []queue.Callback, pending int64, err error) {
	err = q.read(ctx, func() { found, pending = q.callbacks.list(after, limit), int64(q.callbacks.pending) })
	return found, pending, err
}

// RemoveCallbacks implements queue.FeatureQueue.
func (q *Queue) RemoveCallbacks(ctx context.Context, epoch queue.Epoch, numbers []int64) error {
	return q.write(ctx, epoch, func(time.Time) error {
		q.callbacks.remove(numbers)
		return nil
	})
}
