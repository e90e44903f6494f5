package memory

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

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
