package launcher

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/workpulling/workpulling/internal/base/textenc"
	"github.com/workpulling/workpulling/runtime/protocol"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
)

const (
	plainText = "text/plain; charset=utf-8"
	// maxLineBytes is where a line of the log is split.
	maxLineBytes = 16 << 10
)

// resultBuffer keeps standard output while it is within the limit, and counts all of it.
type resultBuffer struct {
	limit, size int64
	body        []byte
}

func (b *resultBuffer) Write(p []byte) (int, error) {
	if b.size += int64(len(p)); b.size > b.limit {
		b.body = nil
	} else {
		b.body = append(b.body, p...)
	}
	return len(p), nil
}

// fill puts the result into a confirmation. Of an oversized result, only the size is sent.
func (b *resultBuffer) fill(outcome *appv1.Outcome) {
	if b.limit == 0 {
		return
	}
	outcome.Output, outcome.OutputSize = b.body, b.size
	if len(b.body) > 0 {
		outcome.OutputContentType = contentType(b.body)
	}
}

// contentType guesses the type of a result. It never says HTML or XML, so that a browser does not
// run a payload that the command has echoed.
func contentType(body []byte) string {
	if start := bytes.TrimSpace(body); len(start) > 0 && (start[0] == '{' || start[0] == '[') && json.Valid(body) {
		return "application/json"
	}
	detected := http.DetectContentType(body)
	if strings.HasPrefix(detected, "text/html") || strings.HasPrefix(detected, "text/xml") {
		return plainText
	}
	return detected
}

// errorLog passes standard error on line by line, and keeps its end.
type errorLog struct {
	emit func(line []byte)
	line []byte
	tail []byte
	size int64
}

func (e *errorLog) Write(p []byte) (int, error) {
	e.size += int64(len(p))
	e.tail = appendTail(e.tail, p, protocol.MaxFailureOutputBytes)
	for _, c := range p {
		// Progress meters end their lines with a carriage return.
		if c == '\n' || c == '\r' {
			e.flush()
		} else if e.line = append(e.line, c); len(e.line) == maxLineBytes {
			e.flush()
		}
	}
	return len(p), nil
}

func (e *errorLog) flush() {
	if len(e.line) > 0 {
		e.emit(e.line)
		e.line = e.line[:0]
	}
}

// lastLine returns the start of the last line that is not blank.
func (e *errorLog) lastLine() string {
	text := strings.TrimSpace(textenc.WithoutColor(string(e.tail)))
	return protocol.ClipExcerpt(textenc.Printable(text[strings.LastIndexAny(text, "\r\n")+1:]))
}

// fill puts the end of standard error into a failure.
func (e *errorLog) fill(outcome *appv1.Outcome) {
	if e.size > 0 {
		outcome.Output, outcome.OutputSize, outcome.OutputContentType = e.tail, e.size, plainText
	}
}
