package history

import (
	"bytes"
	"regexp"
	"strings"
	"sync"
	"unicode/utf8"
)

// maxOffset keeps a log's size from overflowing, also as a number in JSON.
const maxOffset = 1 << 52

// redrawn matches what a progress meter has replaced after a carriage return, and the character that follows.
var redrawn = regexp.MustCompile(`[^\n]*\r([^\r\n])`)

// Log keeps the last MaxLogBytes of a running attempt's log. It is safe for concurrent use, and
// its writes never fail. A nil Log discards them.
type Log struct {
	mu   sync.Mutex
	tail []byte
	// size counts all bytes, as offsets do, and replaced those of them that were redrawn.
	size, replaced int64
}

// Write appends text.
func (l *Log) Write(text []byte) (int, error) {
	if l != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.add(text)
	}
	return len(text), nil
}

// WriteAt appends what is new of the text at an offset. After a gap, the earlier text counts as cut.
func (l *Log) WriteAt(text []byte, offset int64) (int, error) {
	if l == nil || len(text) == 0 || offset < 0 || offset > maxOffset {
		return len(text), nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if offset > l.size {
		l.tail = l.tail[:0]
		l.size = offset
	}
	l.add(text[min(l.size-offset, int64(len(text))):])
	return len(text), nil
}

func (l *Log) add(text []byte) {
	l.size += int64(len(text))
	l.tail = append(l.tail, last(text, MaxLogBytes)...)
	if before := len(l.tail); bytes.IndexByte(l.tail, '\r') >= 0 {
		l.tail = redrawn.ReplaceAll(l.tail, []byte("$1"))
		l.replaced += int64(before - len(l.tail))
	}
	l.tail = last(l.tail, MaxLogBytes)
}

// Part returns a copy of the log so far.
func (l *Log) Part() Part {
	if l == nil {
		return Part{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return Part{Data: bytes.Clone(l.tail), Size: l.size - l.replaced}
}

// Text returns a log as valid UTF-8, and whether its start is cut off.
func (p Part) Text() (text string, cut bool) {
	data := p.Data
	cut = len(data) > 0 && p.Size > int64(len(data))
	for cut && len(data) > 1 && !utf8.RuneStart(data[0]) {
		data = data[1:]
	}
	return strings.ToValidUTF8(string(data), "\uFFFD"), cut
}
