package intake

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"

	"github.com/workpulling/workpulling/internal/base/textenc"
)

// isStream reports whether an NDJSON request is a stream of events rather than one job whose payload
// is JSON lines. Headers that identify a job make it one job, with one exception. Some clients add an
// Idempotency-Key to every request, so a first line with a specversion outweighs the key.
func (i *Intake) isStream(r *http.Request) (bool, error) {
	typed := r.Header.Get(headerType) != "" // only a plain body may have it
	if typed || r.Header.Get(headerSpec) != "" {
		return false, nil
	}
	if r.Header.Get(headerKey) == "" {
		return true, nil
	}
	line, err := i.peekLine(r)
	if err != nil {
		return false, err
	}
	if len(line) > lineBuffer { // the body keeps it, and may wait for memory before it is read again
		release, ok := i.options.Reserve(int64(len(line)))
		if !ok {
			return false, tooManyRequests()
		}
		context.AfterFunc(r.Context(), release)
	}
	reader := newReader(r.Header)
	reader.one(line)
	return reader.event.core[attributeVersion] != nil, nil
}

// peekLine returns the first line of the body that is not blank, cut at the size of the largest
// event, and leaves the body to be read from its start.
func (i *Intake) peekLine(r *http.Request) ([]byte, error) {
	limit := i.bodyLimit(typeEvent)
	var held int64
	defer func() { i.memory.Release(held) }()
	reserve := func() error {
		if held == 0 && !i.memory.TryAcquire(int64(limit)) {
			return i.outOfMemory()
		}
		held = int64(limit)
		return nil
	}
	seen := new(bytes.Buffer)
	lines := newLines(textenc.NewReader(io.TeeReader(io.LimitReader(r.Body, int64(limit)), seen)), limit, limit, reserve)
	r.Body = io.NopCloser(io.MultiReader(seen, r.Body))
	for {
		line, err := lines.next()
		if err == nil && seen.Len() > lineBuffer { // blank lines take memory too
			err = reserve()
		}
		_, refused := errors.AsType[problem](err)
		switch {
		case refused:
			return nil, err
		case errors.Is(err, io.EOF), errors.Is(err, errEndless):
			return nil, nil
		case err != nil:
			return nil, incompleteBody(err)
		case len(bytes.TrimSpace(line)) > 0:
			return line, nil
		}
	}
}
