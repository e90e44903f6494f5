package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"hash"
	"io"
	"iter"
	"math"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Read reads the start of an export; the snapshot's iterators read the rest. Nothing that it returns
// can be trusted until all of them have ended without an error.
func Read(in io.Reader) (Origin, queue.Snapshot, error) {
	text, err := decodeText(in)
	if err != nil {
		return Origin{}, queue.Snapshot{}, err
	}
	r := &reader{lines: bufio.NewScanner(text), sum: sha256.New()}
	r.lines.Buffer(make([]byte, bufferBytes), maxLineBytes)
	if err := r.readHeader(); err != nil {
		return Origin{}, queue.Snapshot{}, err
	}
	audit, err := r.readAudit()
	if err != nil {
		return Origin{}, queue.Snapshot{}, err
	}
	return r.header.Origin, queue.Snapshot{
		Cursor: r.header.Cursor, Audit: audit, LastCallback: r.header.LastCallback,
		Records: section(r, r.job), Metadata: section(r, r.metadata), Results: r.results(), Callbacks: section(r, r.callback),
	}, nil
}

// decodeText undoes gzip, and the byte order mark or UTF-16 that Windows programs add.
func decodeText(in io.Reader) (io.Reader, error) {
	buffered := bufio.NewReaderSize(in, bufferBytes)
	magic, err := buffered.Peek(2)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("reading the export: %w", err)
	}
	if in = buffered; string(magic) == "\x1f\x8b" {
		if in, err = gzip.NewReader(buffered); err != nil {
			return nil, fmt.Errorf("%w: unpacking it: %w", ErrInvalid, err)
		}
	}
	return fullReader{transform.NewReader(in, unicode.BOMOverride(transform.Nop))}, nil
}

// fullReader fills the buffer on each read. A bufio.Scanner searches the whole line again after
// every read, which takes quadratic time for a large payload that arrives in small pieces.
type fullReader struct{ in io.Reader }

func (f fullReader) Read(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		var more int
		more, err = f.in.Read(p[n:])
		n += more
	}
	return n, err
}

type reader struct {
	lines  *bufio.Scanner
	sum    hash.Hash // of the lines before the current one
	header header

	number  int // of the current line
	text    []byte
	current line
	section int // of the current line

	lastJob, lastCallback int64
	lastKey               string
	failure               error // ends every later section too
	ended                 bool  // the checksum is verified
}

func (r *reader) invalid(format string, args ...any) error {
	return fmt.Errorf("%w: line %d: %s", ErrInvalid, r.number, fmt.Sprintf(format, args...))
}

// scan advances to the next line that is not blank. It returns false at the end of the input.
func (r *reader) scan() (bool, error) {
	if len(r.text) > 0 {
		r.sum.Write(r.text)
		r.sum.Write([]byte{'\n'})
	}
	for r.number++; r.lines.Scan(); r.number++ {
		if r.text = bytes.Trim(r.lines.Bytes(), " \t\r"); len(r.text) > 0 {
			return true, r.checkTokens()
		}
	}
	return false, r.inputError()
}

// checkTokens refuses a line before it is decoded, because the three bytes of an empty attempt
// would take over a hundred in memory. It leaves syntax errors to the decoding.
func (r *reader) checkTokens() error {
	if bytes.Count(r.text, []byte{','}) < maxLineTokens/10 { // spares usual lines a second pass
		return nil
	}
	tokens := jsontext.NewDecoder(bytes.NewBuffer(r.text))
	for range maxLineTokens + 1 {
		if _, err := tokens.ReadToken(); err != nil {
			return nil //nolint:nilerr // decoding stops at the same token
		}
	}
	return r.invalid("more than %d JSON tokens at %.100q, so the file is damaged or no export; export it again",
		maxLineTokens, tokens.StackPointer())
}

func (r *reader) inputError() error {
	switch err := r.lines.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return r.invalid("longer than the limit of %d bytes", maxLineBytes)
	case err != nil:
		return fmt.Errorf("%w: it cannot be read to its end: %w", ErrInvalid, err)
	}
	return nil
}

func (r *reader) readHeader() error {
	if ok, err := r.scan(); err != nil {
		return err
	} else if !ok {
		return fmt.Errorf("%w: it is empty", ErrInvalid)
	}
	h := &r.header
	err := json.Unmarshal(r.text, h)
	switch h.Requires = slices.DeleteFunc(h.Requires, func(name string) bool { return name == featureJobs }); {
	case h.Format != formatName:
		return r.invalid(`not a queue export, which has one JSON object per line and starts with {"format":%q`, formatName)
	case h.Version > formatVersion:
		return r.invalid("format version %d needs a newer release; this one reads version %d", h.Version, formatVersion)
	case len(h.Requires) > 0:
		return r.invalid("the features %.200q need a newer release", strings.Join(h.Requires, ", "))
	case err != nil:
		return r.malformed(err)
	case h.Version < 1 || min(h.Cursor, h.LastCallback) < 0 || max(h.Cursor, h.LastCallback) > protocol.MaxSequence:
		return r.invalid("the version, the cursor or the last callback is out of range")
	}
	return nil
}

func (r *reader) malformed(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return cmp.Or(r.inputError(), r.invalid("cut off in the middle of the line; copy or export it again"))
	}
	if wrong, ok := errors.AsType[*json.SemanticError](err); ok { // its text may quote a payload
		return r.invalid("damaged: %.100q has a wrong value", wrong.JSONPointer)
	}
	return r.invalid("damaged: %.200s", err)
}

// next drops the first entry of a line of metadata, or decodes the next line into current.
func (r *reader) next() error {
	if len(r.current.Metadata) > 1 {
		r.current.Metadata = r.current.Metadata[1:]
		return nil
	}
	if ok, err := r.scan(); err != nil {
		return err
	} else if !ok {
		return r.invalid("cut off before the checksum; copy or export it again")
	}
	r.current = line{}
	if err := json.Unmarshal(r.text, &r.current); err != nil {
		return r.malformed(err)
	}
	if r.current.Error != "" {
		return r.invalid("the export failed here: %.1000q", r.current.Error)
	}
	section, members := r.current.section()
	if members != 1 {
		return r.invalid("damaged: expected exactly one of audit, job, result, metadata, callback and end")
	}
	if section < r.section {
		return r.invalid("out of order: audit lines come first, then jobs, metadata, results and callbacks")
	}
	r.section = section
	return nil
}

func (r *reader) readAudit() (lines []queue.AuditLine, _ error) {
	previous := uint64(0)
	for {
		if err := r.next(); err != nil {
			return nil, err
		}
		a := r.current.Audit
		switch {
		case a == nil:
			return lines, nil
		case len(lines) == queue.MaxAuditLines:
			return nil, r.invalid("more than %d audit lines", queue.MaxAuditLines)
		case a.Number <= previous || a.Number > math.MaxInt64:
			return nil, r.invalid("audit line %d is out of order", a.Number)
		case protocol.CheckID("action", a.Action) != nil || len(a.ID) > protocol.MaxIDBytes || len(a.Text) > protocol.MaxReasonBytes:
			return nil, r.invalid("the action, id or text of audit line %d is malformed or too long", a.Number)
		}
		previous = a.Number
		lines = append(lines, queue.AuditLine{
			Number: a.Number, At: a.At, Action: a.Action, MessageID: a.ID, StoreSeq: a.Sequence, Text: a.Text,
		})
	}
}

// section yields what read makes of the next lines, until it returns false. The section that meets the
// end of the export verifies it.
func section[T any](r *reader, read func() (T, bool, error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for r.failure == nil {
			switch value, ok, err := read(); {
			case err != nil:
				r.failure = r.invalid("%v", err)
			case ok && !yield(value, nil):
				return
			case ok:
				r.failure = r.next()
			default:
				if r.failure = r.readEnd(); r.failure == nil {
					return
				}
			}
		}
		var none T
		yield(none, r.failure)
	}
}

func (r *reader) job() (record queue.Record, ok bool, err error) {
	if r.current.Job == nil {
		return record, false, nil
	}
	if record, err = r.current.Job.record(); err == nil {
		err = record.Validate(r.lastJob, r.header.Cursor)
	}
	r.lastJob = record.StoreSeq
	return record, true, err
}

func (r *reader) result() (result queue.StoredResult, ok bool, err error) {
	if r.current.Result == nil {
		return result, false, nil
	}
	result = r.current.Result.result()
	err = result.Validate(r.header.Cursor)
	return result, true, err
}

func (r *reader) callback() (callback queue.Callback, ok bool, err error) {
	if r.current.Callback == nil {
		return callback, false, nil
	}
	callback = r.current.Callback.callback()
	err = callback.Validate(r.lastCallback, r.header.LastCallback, r.header.Cursor)
	r.lastCallback = callback.Number
	return callback, true, err
}

// readEnd does nothing before the last line, or if that is verified.
func (r *reader) readEnd() error {
	if r.current.End == nil || r.ended {
		return nil
	}
	r.ended = true
	if r.current.End.SHA256 != hex.EncodeToString(r.sum.Sum(nil)) {
		return fmt.Errorf("%w: the checksum does not match, so the file was damaged, edited or reformatted; use another copy", ErrInvalid)
	}
	if more, err := r.scan(); !more {
		return err
	}
	return r.invalid("unexpected data after the checksum; a file holds one export")
}
