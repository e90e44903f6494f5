package rows

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/workpulling/workpulling/internal/base/textenc"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// ErrTooLarge is the error of a row or file that no flow accepts.
var ErrTooLarge = fmt.Errorf("it is larger than %d MiB, the most that a job can hold", protocol.MaxPayloadBytes>>20)

// line is a line without its end. With err, its text is unfit for a job.
type line struct {
	number int
	text   []byte
	err    error
	// endAbove is the end of the line before.
	endAbove string
}

// lineReader splits text at LF, CRLF and CR. It never waits for the byte after a line.
type lineReader struct {
	// in is nil if there are only the lines in unread.
	in     *bufio.Reader
	unread []line
	number int
	// end is that of the last line, and endAbove that of the one before.
	end, endAbove string
	// skipping is set if the last line was too long and goes on.
	skipping bool
	// lossy is set if U+FFFD can only be the decoder's replacement for an invalid byte.
	lossy bool

	// origin is the reader that this one is a preview of, or nil.
	origin                         *lineReader
	previewedLines, previewedBytes int
}

func newLineReader(r io.Reader, fallback encoding.Encoding) *lineReader {
	if fallback == nil || fallback == unicode.UTF8 { // whose decoder would hide invalid bytes
		fallback = encoding.Nop
	}
	_, err := fallback.NewEncoder().String("\ufffd")
	return &lineReader{in: bufio.NewReader(transform.NewReader(r, unicode.BOMOverride(fallback.NewDecoder()))), lossy: err != nil}
}

// preview returns a reader of the next lines that leaves them unread in r. It ends early
// instead of holding much more than two of the largest records.
func (r *lineReader) preview() *lineReader { return &lineReader{origin: r} }

func (r *lineReader) putBack(lines ...line) {
	if len(lines) > 0 {
		r.unread = slices.Concat(lines, r.unread)
	}
}

// next returns the next line, or the error that ends the file.
func (r *lineReader) next() (line, error) {
	switch {
	case len(r.unread) > 0:
		l := r.unread[0]
		r.unread = r.unread[1:]
		return l, nil
	case r.in != nil:
		return r.decodeLine()
	case r.origin == nil || r.previewedLines > 2*maxRecordLines || r.previewedBytes > 2*protocol.MaxPayloadBytes:
		return line{}, io.EOF
	case r.previewedLines == len(r.origin.unread):
		l, err := r.origin.decodeLine()
		if err != nil {
			return l, err
		}
		r.origin.unread = append(r.origin.unread, l)
	}
	l := r.origin.unread[r.previewedLines]
	r.previewedLines, r.previewedBytes = r.previewedLines+1, r.previewedBytes+len(l.text)
	return l, nil
}

func (r *lineReader) decodeLine() (line, error) {
	text, err := r.readLine()
	if err != nil {
		return line{}, err
	}
	r.number++
	if r.number == 1 {
		if err := checkIsText(text); err != nil {
			return line{number: 1}, err
		}
	}
	if r.skipping {
		return line{number: r.number, err: ErrTooLarge}, nil
	}
	// Files that were joined have a byte order mark in the middle, and DOS ends a file with Ctrl-Z.
	text = bytes.TrimSuffix(bytes.TrimPrefix(text, []byte(textenc.BOM)), []byte("\x1a"))
	return line{number: r.number, text: text, err: r.checkEncoding(text), endAbove: r.endAbove}, nil
}

// nextFilled is next for the lines that are not blank.
func (r *lineReader) nextFilled() (line, error) {
	for {
		if l, err := r.next(); err != nil || l.err != nil || len(bytes.TrimSpace(l.text)) > 0 {
			return l, err
		}
	}
}

// readLine returns a line, or the start of one that is too long, whose rest the next call skips.
func (r *lineReader) readLine() (text []byte, err error) {
	for {
		if _, err := r.in.Peek(1); err != nil {
			if errors.Is(err, io.EOF) && len(text) > 0 {
				return text, nil
			}
			return nil, err
		}
		buffered, _ := r.in.Peek(r.in.Buffered())
		end := bytes.IndexAny(buffered, "\r\n")
		part, taken := buffered, len(buffered)
		if end >= 0 {
			part, taken = buffered[:end], end+1
		}
		endsCRLF := r.end == "\r" && buffered[0] == '\n'
		ignored := r.skipping || endsCRLF
		if !ignored {
			text = append(text, part...)
		}
		if endsCRLF {
			r.end = "\r\n"
		} else {
			r.endAbove, r.end = cmp.Or(r.end, r.endAbove), string(buffered[len(part):taken])
		}
		r.skipping = r.skipping && end < 0
		if len(text) > protocol.MaxPayloadBytes {
			r.skipping = true
			return text, nil
		}
		_, _ = r.in.Discard(taken) // they are buffered
		if end >= 0 && !ignored {
			return text, nil
		}
	}
}

// checkIsText recognizes a binary file by its first line.
func checkIsText(first []byte) error {
	switch {
	case bytes.HasPrefix(first, []byte("PK\x03\x04")), bytes.HasPrefix(first, []byte("\xd0\xcf\x11\xe0")):
		return errors.New(`this is a workbook or an archive, not text; save the sheet as "CSV UTF-8"`)
	case bytes.HasPrefix(first, []byte("\x1f\x8b")):
		return errors.New("this is compressed; unpack it with gunzip")
	case bytes.IndexByte(first, 0) >= 0:
		return errors.New("this is not UTF-8 text; if it is UTF-16 without a byte order mark, add --encoding utf-16le")
	}
	return nil
}

func (r *lineReader) checkEncoding(text []byte) error {
	switch {
	case !utf8.Valid(text):
		return errors.New("the text is not UTF-8; name the file's encoding, as in --encoding windows-1252")
	case r.lossy && bytes.ContainsRune(text, utf8.RuneError):
		return errors.New("the text has a byte that its encoding does not define; check --encoding")
	case bytes.IndexByte(text, 0) >= 0:
		return errors.New("the text has a NUL byte; remove it")
	}
	return nil
}
