package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/workpulling/workpulling/internal/kube/access"
	"github.com/workpulling/workpulling/runtime/jobid"
	"github.com/workpulling/workpulling/runtime/protocol"
)

const uniqueAttribute = "workpullingunique"

// Event is a job in a form that can be changed and submitted again.
type Event struct {
	Submission
	// Source and Submission.ID make up the job's id. Both are empty if no CloudEvent can have that id,
	// as for a job that was submitted with an Idempotency-Key.
	Source string
	// Attributes are the CloudEvents attributes that no other field holds, such as type and subject.
	Attributes map[string]string
	// ReplaceByID is set if the event has no Source, so that only Flow.Replace can take the place of its job.
	ReplaceByID bool
	// Unique and UniqueName are as in Content. Submitting the event again keeps the job unique.
	Unique     bool
	UniqueName string
}

// Event reads a job whose payload is kept, with the rights and errors of Payload. It takes the
// options from job, whose NotBefore can be the end of a back-off. Headers that are not CloudEvents
// attributes are left out.
func (f *Flow) Event(ctx context.Context, job Job) (Event, error) {
	if err := f.client.backend.logIn(ctx); err != nil {
		return Event{}, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, callTimeout, noAnswer(f.name, callTimeout))
	defer cancel()
	response, err := f.open(ctx, request{role: access.Admin, path: "jobs/" + pathSegment(job.ID) + "/payload"})
	if err != nil {
		return Event{}, err
	}
	defer response.Body.Close()
	e := Event{
		Attributes:  map[string]string{},
		ContentType: response.Header.Get("Content-Type"), NotBefore: job.NotBefore, Expires: job.Expires, Priority: job.Priority, Key: job.Key,
	}
	if e.Payload, err = io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes)); err != nil {
		return Event{}, connectionLost(f.name, err)
	}
	for header, values := range response.Header {
		header = strings.ToLower(header)
		name, isAttribute := strings.CutPrefix(header, protocol.HeaderCloudEvent)
		if isAttribute && protocol.OptionOf(header) == "" {
			e.Attributes[name], _ = url.PathUnescape(values[0]) // the producer has escaped it
		}
	}
	e.Source, e.ID = splitID(job.ID, e.Attributes["source"], e.Attributes["id"])
	for _, name := range []string{"specversion", "source", "id", "datacontenttype"} {
		delete(e.Attributes, name)
	}
	e.ReplaceByID = e.Source == ""
	e.Unique, e.UniqueName = uniqueOf(response.Header)
	return e, nil
}

// uniqueOf reads the header with which a producer returns the payload of a unique job.
func uniqueOf(header http.Header) (unique bool, name string) {
	option, _ := url.PathUnescape(header.Get(protocol.HeaderUnique)) // the producer has escaped it
	if name, named := strings.CutPrefix(option, protocol.UniqueNamePrefix); named {
		return true, name
	}
	return option != "", ""
}

// splitID returns a source and an id of which a producer makes jobID, or empty strings. It tries the
// job's attributes first, because a long id is stored as a hash. A Go producer can set them freely.
func splitID(jobID, source, id string) (string, string) {
	joined := jobid.Join(source, id)
	if jobID != joined && jobID != jobid.Hash(joined) {
		source, id, _ = strings.Cut(jobID, jobid.Separator)
	}
	parsed, err := url.Parse(source)
	if err != nil || source == "" || parsed.String() != source || strings.TrimSpace(id) == "" {
		return "", ""
	}
	return source, id
}

// Resubmit submits an event as SubmitOptions.Replace does. An event without a Source needs a new ID, and
// becomes a job of the default source. Unlike Submit, it tries once, and a refusal is its error.
func (f *Flow) Resubmit(ctx context.Context, e Event) (_ Receipt, err error) {
	s := &submitter{flow: f, options: SubmitOptions{Replace: e.Source != ""}}
	if e.Source == "" {
		if e.Source, err = f.defaultSource(ctx); err != nil {
			return Receipt{}, err
		}
	}
	l := e.line()
	if !l.answered {
		err = s.send(ctx, []*line{l}, func() {})
	}
	if l.receipt.Error != nil {
		err = l.receipt.Error
	}
	return l.receipt, err
}

// Replace puts an event without a Source in the place of the job with a full id and a sequence. It
// returns ErrConflict if that job runs, has succeeded or is gone. Like Resubmit, it tries once.
func (f *Flow) Replace(ctx context.Context, id string, sequence int64, e Event) (Receipt, error) {
	e.Source = "unused" // an event needs both, and the producer drops them
	e.ID = "unused"
	l := e.line()
	if l.answered {
		return Receipt{}, l.receipt.Error
	}
	return decode[Receipt](f.callOnce(ctx, request{
		role: access.Admin, method: http.MethodPost, path: "jobs", replaceJob: fmt.Sprintf("%d,%s", sequence, url.PathEscape(id)),
		contentType: "application/cloudevents+json", body: bytes.NewReader(l.raw),
	}))
}

func (e Event) line() *line {
	l := newLine(0, e.Source, "", e.Submission)
	if !l.answered {
		var members map[string]string
		_ = json.Unmarshal(l.raw, &members) // newLine has written only strings
		maps.Copy(members, e.Attributes)
		if e.UniqueName != "" {
			members[uniqueAttribute] = protocol.UniqueNamePrefix + e.UniqueName
		} else if e.Unique {
			members[uniqueAttribute] = "true"
		}
		raw, _ := json.Marshal(members) // strings cannot fail
		l.raw = fmt.Appendf(nil, "%s\n", raw)
	}
	return l
}
