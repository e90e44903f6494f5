package intake

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/workpulling/workpulling/internal/process/heap"
)

// structuredOverhead is what JSON and base64 may add to a payload.
const structuredOverhead = 64 << 10

// minBatchBytes is the size that a batch may have however small the flow's payloads are.
const minBatchBytes = 8 << 20

// bodyLimit returns the largest body of a media type, in bytes.
func (i *Intake) bodyLimit(kind string) int {
	switch kind {
	case typeEvent:
		return i.options.MaxPayload()*4/3 + structuredOverhead
	case typeEventBatch:
		return max(i.bodyLimit(typeEvent), minBatchBytes)
	}
	return i.options.MaxPayload()
}

// bodyTooLarge names the limit that a body of a media type has exceeded.
func (i *Intake) bodyTooLarge(kind string) problem {
	switch limit := i.options.MaxPayload(); {
	case kind == typeEvent && i.options.PayloadLowered() == "":
		return kindTooLarge.because(fmt.Sprintf("A payload may have %d bytes. Raise spec.payload.maxBytes, or store the data elsewhere "+
			"and submit a reference. If only the data's JSON encoding is larger, an HTTP client can use binary mode.", limit))
	case kind == typeEventBatch:
		return kindTooLarge.because(fmt.Sprintf("A batch may have %d bytes in all. Split it, or send one event per line as %s.", i.bodyLimit(kind), typeLines))
	default:
		return i.payloadTooLarge(limit)
	}
}

func (i *Intake) outOfMemory() problem {
	if i.options.OnMemoryFull != nil {
		i.options.OnMemoryFull()
	}
	return kindNoCredit.because(fmt.Sprintf("The requests in progress use up the intake's %d bytes of memory for bodies. "+
		"Nothing was stored: repeat the request after the time in Retry-After. To send more at once on a cluster, %s of the flow.",
		i.options.MemoryBytes, heap.Remedy)).after(time.Second)
}

// What a request and a stream of lines take of the memory besides their bodies.
const (
	requestBytes = 32 << 10
	streamBytes  = 512 << 10
)

func tooManyRequests() problem {
	return kindNoCredit.because("The producer has no memory for another request. Repeat it after the time in Retry-After; " +
		"for more requests at once, " + heap.Remedy + " of the flow.").after(time.Second)
}

// whileHeld counts a response body against the memory while write sends it, so that slow readers
// cannot hold unbounded memory.
func (i *Intake) whileHeld(body []byte, write func()) error {
	size := min(int64(len(body)), i.options.MemoryBytes)
	if !i.memory.TryAcquire(size) {
		return i.outOfMemory()
	}
	defer i.memory.Release(size)
	write()
	return nil
}

// read reads the body up to its limit. The body counts against MemoryBytes, and is valid, until
// release is called.
func (i *Intake) read(w http.ResponseWriter, r *http.Request, kind string) (body []byte, release func(), err error) {
	if err := checkCoding(w, r); err != nil {
		return nil, nil, err
	}
	limit := int64(i.bodyLimit(kind))
	if r.ContentLength > limit {
		return nil, nil, i.bodyTooLarge(kind)
	}
	share := r.ContentLength
	if share < 0 {
		share = limit
	}
	if !i.memory.TryAcquire(share) {
		return nil, nil, i.outOfMemory()
	}
	buffer := getBuffer(r.ContentLength)
	release = func() {
		putBuffer(buffer)
		i.memory.Release(share)
	}
	if _, err := buffer.ReadFrom(http.MaxBytesReader(w, r.Body, limit)); err != nil {
		release()
		if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
			return nil, nil, i.bodyTooLarge(kind)
		}
		return nil, nil, incompleteBody(err)
	}
	return buffer.Bytes(), release, nil
}

// incompleteBody is the problem for a body that could not be read to its end. A late one gets a status
// that clients retry.
func incompleteBody(err error) problem {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return kindBodyLate.problem()
	}
	return kindTruncated.problem()
}

// buffers pools the buffers for request bodies. Reuse is safe because jobs copy their data.
var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// maxBuffer is the largest one that is kept.
const maxBuffer = 1 << 20

// getBuffer returns an empty buffer for size bytes. A negative size means unknown.
func getBuffer(size int64) *bytes.Buffer {
	buffer := buffers.Get().(*bytes.Buffer)
	buffer.Reset()
	if size > 0 {
		buffer.Grow(int(size) + bytes.MinRead) // room to find out that nothing follows
	}
	return buffer
}

func putBuffer(buffer *bytes.Buffer) {
	if buffer.Cap() <= maxBuffer {
		buffers.Put(buffer)
	}
}

// checkCoding refuses a compressed body, because a handler would not learn its encoding.
func checkCoding(w http.ResponseWriter, r *http.Request) error {
	if coding := r.Header.Get("Content-Encoding"); coding == "" || strings.EqualFold(coding, "identity") {
		return nil
	}
	w.Header().Set("Accept-Encoding", "identity")
	return kindEncoded.problem()
}

// payloadTooLarge names the setting that limit comes from.
func (i *Intake) payloadTooLarge(limit int) problem {
	if why := i.options.PayloadLowered(); why != "" {
		return kindTooLarge.because("The flow allows less than its spec says: " + why + ".")
	}
	return kindTooLarge.because(fmt.Sprintf(
		"A payload may have %d bytes. Raise spec.payload.maxBytes, or store the data elsewhere and submit a reference.", limit))
}
