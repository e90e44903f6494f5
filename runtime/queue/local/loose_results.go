package local

import (
	"encoding/binary"
	"errors"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// Before format 6, a result was a loose one: an attachment with its head, one with its body, and one that
// indexes it by its id. An import still writes them, and a load moves them into the entries.

// resultHead is a result without its body.
type resultHead struct {
	queue.StoredResult
	bodyBytes int
}

// newResult counts a result as the newest and returns its attachments.
func (o *outcomes) newResult(r queue.StoredResult) []attachment {
	n, body := o.results.add(), r.Body
	o.resultBytes += queue.ResultOverhead + int64(len(body))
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

// looseResult returns the result for a head, with its body.
func (read attachmentReader) looseResult(n int64, head resultHead) (queue.StoredResult, error) {
	if head.bodyBytes == 0 {
		return head.StoredResult, nil
	}
	err := read.addBody(&head.StoredResult, n, head.bodyBytes)
	return head.StoredResult, err
}

// indexedHead is resultHead, but returns a head without an id also if the index does not name it.
func (read attachmentReader) indexedHead(n int64) (resultHead, error) {
	head, headErr := read.resultHead(n)
	indexed, err := read.resultNumber(head.MessageID)
	if indexed != n {
		head.MessageID = ""
	}
	return head, errors.Join(headErr, err)
}
