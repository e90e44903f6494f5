package intake

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"net/http"
	"unicode/utf8"

	"github.com/workpulling/workpulling/internal/base/textenc"
)

// reader makes jobs of CloudEvents in JSON format, in one pass over each body. Nothing of a job
// refers to the body.
type reader struct {
	tokens *jsontext.Decoder
	body   []byte
	event  members
	maker  *maker
}

// newReader returns a reader of bodies that came with header.
func newReader(header http.Header) *reader {
	return &reader{tokens: new(jsontext.Decoder), maker: newMaker(header)}
}

// begin turns to a body. Invalid UTF-8 is left to next, so that it fails one event and not its batch.
func (r *reader) begin(body []byte) {
	r.body = textenc.ToUTF8(body)
	r.tokens.Reset(bytes.NewBuffer(r.body), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}

// one reads a body that is one event.
func (r *reader) one(body []byte) decoded {
	r.begin(body)
	job, err := r.next()
	if err == nil {
		err = r.end()
	}
	if err != nil {
		return decoded{err: malformed("not a CloudEvent in JSON format: %v", r.locate(err))}
	}
	return job
}

// many reads a body that is an array of events.
func (r *reader) many(body []byte) ([]decoded, error) {
	r.begin(body)
	jobs, count, err := r.array()
	switch {
	case err != nil:
		return nil, malformed("the batch is not a JSON array of CloudEvents: %v", r.locate(err))
	case count > maxBatch:
		return nil, malformed("a batch has at most %d events, this one has %d", maxBatch, count)
	}
	return jobs, nil
}

// array decodes the first maxBatch events of the body and counts all.
func (r *reader) array() (jobs []decoded, count int, err error) {
	if bracket, err := r.tokens.ReadToken(); err != nil {
		return nil, 0, err
	} else if bracket.Kind() != '[' {
		return nil, 0, errors.New("it does not begin with [; send a single event as " + typeEvent)
	}
	for ; r.tokens.PeekKind() != ']'; count++ {
		if count >= maxBatch {
			if err := r.tokens.SkipValue(); err != nil {
				return nil, 0, err
			}
			continue
		}
		job, err := r.next()
		if err != nil {
			return nil, 0, err
		}
		if jobs == nil { // estimate the count from the first event's size
			jobs = make([]decoded, 0, min(maxBatch, len(r.body)/int(r.tokens.InputOffset())+1))
		}
		jobs = append(jobs, job)
	}
	if _, err := r.tokens.ReadToken(); err != nil {
		return nil, 0, err
	}
	return jobs, count, r.end()
}

// end returns an error if anything but white space follows.
func (r *reader) end() error {
	if rest := bytes.TrimLeft(r.body[r.tokens.InputOffset():], " \t\r\n"); len(rest) > 0 {
		return fmt.Errorf("text follows its end at %s; send one event per line as %s", textenc.Position(r.body, len(r.body)-len(rest)), typeLines)
	}
	return nil
}

// locate replaces an error of the tokenizer, which quotes member names of the payload, by its
// cause and position.
func (r *reader) locate(err error) error {
	if encoding := textenc.Check(r.body); encoding != nil {
		return encoding
	}
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return fmt.Errorf("syntax error at %s: %w", textenc.Position(r.body, int(syntax.ByteOffset)), syntax.Err)
	}
	if errors.Is(err, io.EOF) {
		return errors.New("the body is empty")
	}
	return err
}

// next decodes the next event. It fails only on bad JSON syntax; other errors go in decoded.err.
func (r *reader) next() (decoded, error) {
	raw, err := r.read()
	switch {
	case err != nil:
		return decoded{}, err
	case raw[0] != '{' && r.tokens.StackDepth() > 0:
		return decoded{err: malformed("each element of a batch must be a JSON object")}, nil
	case raw[0] != '{':
		return decoded{err: malformed("a CloudEvent must be a JSON object; an array of them needs Content-Type %s", typeEventBatch)}, nil
	case !utf8.Valid(raw): // with the bytes replaced, two ids could become one
		return decoded{err: malformed("in the CloudEvent, %v", textenc.Check(raw))}, nil
	}
	job, err := r.event.job(r.maker)
	if err != nil {
		job.MessageID = r.event.messageID()
	}
	return decoded{job: job, err: err}, nil
}

// read takes the next value, and its members if it is an object.
func (r *reader) read() (raw []byte, err error) {
	r.event.clear()
	if r.tokens.PeekKind() != '{' {
		return r.value()
	}
	if _, err := r.tokens.ReadToken(); err != nil {
		return nil, err
	}
	start := r.tokens.InputOffset() - 1
	for r.tokens.PeekKind() == '"' {
		name, err := r.value()
		if err != nil {
			return nil, err
		}
		value, err := r.value()
		if err != nil {
			return nil, err
		}
		name, _ = unquote(name) // an unpaired surrogate becomes U+FFFD, which no name may have
		if r.event.err == nil {
			r.event.err = r.event.add(name, value)
		} else if at := attributeOf(name); at == attributeID || at == attributeSource {
			_ = r.event.add(name, value) // so that the refusal can name the event
		}
	}
	if _, err := r.tokens.ReadToken(); err != nil {
		return nil, err
	}
	return r.body[start:r.tokens.InputOffset()], nil
}

// value takes the next value as it stands in the body.
func (r *reader) value() ([]byte, error) {
	value, err := r.tokens.ReadValue()
	end := r.tokens.InputOffset()
	return r.body[end-int64(len(value)) : end], err
}
