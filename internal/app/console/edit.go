package console

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

const (
	// maxEditedBytes is what a text area still handles well.
	maxEditedBytes = 1 << 20
	// visibleCR stands for a carriage return, which a text area would turn into a line feed.
	visibleCR = "␍"
)

// draft is a job as it was when its form opened. The form carries it, because the payload is gone if
// the job is cancelled meanwhile.
type draft struct {
	client.Event
	JobID    string
	Sequence int64
	// Expired is set if the job's expiry had passed, and was removed.
	Expired bool
	// Again is set if the job had succeeded, so that the form makes a new one.
	Again bool
}

// editView has no data of the job, so that a refresh neither reads the payload nor removes the form.
func (s *Server) editView(r *http.Request) (string, any) {
	return "edit", struct {
		flowPage
		ID, Sequence string
	}{s.flowPage(r, "jobs"), r.URL.Query().Get("id"), r.URL.Query().Get("sequence")}
}

type editForm struct {
	answer[draft]
	Flow string
}

func (s *Server) editFormView(r *http.Request) (string, any) {
	name, id := r.PathValue("flow"), r.URL.Query().Get("id")
	// As for a payload, the sequence in the query keeps the job that was replaced out of the form.
	flow, key := s.client.Flow(name), cacheKey{name, "draft", r.URL.RawQuery}
	return "edit-form", editForm{cached(r.Context(), s.cache, key, lookup, func(ctx context.Context) (draft, error) {
		job, err := flow.Job(ctx, id)
		if err != nil {
			return draft{}, err
		}
		if job.State == "confirmed" && waits.IsFinalStep(job.ID) {
			return draft{}, &client.Error{Kind: client.ErrConflict, Message: jobtext.StepNotCopied}
		}
		event, err := flow.Event(ctx, job)
		if err == nil && job.State == "confirmed" {
			return draftToRunAgain(event)
		}
		return draftOf(job, event, s.clock.Now()), err
	}), name}
}

// draftOf keeps only the times that still lie ahead. After a failure, NotBefore is the end of a back-off.
func draftOf(job client.Job, event client.Event, now time.Time) draft {
	d := draft{Event: event, JobID: job.ID, Sequence: job.Sequence, Expired: !event.Expires.IsZero() && !event.Expires.After(now)}
	if d.Expired {
		d.Expires = time.Time{}
	}
	if job.Attempts > 0 || !d.NotBefore.After(now) {
		d.NotBefore = time.Time{}
	}
	d.ID = cmp.Or(d.ID, newJobID())
	return d
}

// draftToRunAgain makes a new job of a success, without what ties that to its batch, time or trace.
func draftToRunAgain(event client.Event) (draft, error) {
	if event.Source == "celery" {
		return draft{}, &client.Error{
			Kind: client.ErrConflict, Message: "A Celery message cannot run again, because it would repeat its chain. Call the task from your app.",
		}
	}
	maps.DeleteFunc(event.Attributes, func(name, _ string) bool {
		if header := protocol.HeaderCloudEvent + name; header == protocol.HeaderFailed || header == protocol.HeaderFailureReason {
			return false // they are part of a failure task's input
		}
		return strings.HasPrefix(name, "workpulling") || slices.Contains([]string{"time", "traceparent", "tracestate"}, name)
	})
	job := client.Submission{ID: newJobID(), ContentType: event.ContentType, Payload: event.Payload, Key: event.Key, Priority: event.Priority}
	return draft{Submission: job, Attributes: event.Attributes, Again: true}, nil
}

// JSON returns the draft as the form carries it.
func (d draft) JSON() (string, error) {
	encoded, err := json.Marshal(d)
	return string(encoded), err
}

// editableText is a payload in a text area, whose lines all end in a line feed.
type editableText struct {
	// Obstacle, unless empty, says why the payload cannot be edited.
	Obstacle string
	Text     string
	// CRLF is set if all lines of the payload end so. Other carriage returns are Marked with visibleCR.
	CRLF, Marked bool
}

// Editable returns the payload in a form from which apply restores every byte.
func (d draft) Editable() editableText {
	text, crlf := string(d.Payload), bytes.Count(d.Payload, []byte("\r\n"))
	switch {
	case isBinary(d.Payload):
		return editableText{Obstacle: "is not text"}
	case len(text) > maxEditedBytes:
		return editableText{Obstacle: "is larger than " + formatBytes(maxEditedBytes)}
	case !strings.Contains(text, "\r"):
		return editableText{Text: text}
	case strings.Count(text, "\r") == crlf && strings.Count(text, "\n") == crlf:
		return editableText{Text: strings.ReplaceAll(text, "\r", ""), CRLF: true}
	case strings.Contains(text, visibleCR):
		return editableText{Obstacle: "has both mixed line ends and the sign " + visibleCR}
	}
	return editableText{Text: strings.ReplaceAll(text, "\r", visibleCR), Marked: true}
}

// edits are the fields of the form.
type edits struct {
	Draft    string `json:"draft"`
	Payload  string `json:"payload"`
	Type     string `json:"type"`
	Task     string `json:"task"`
	Key      string `json:"key"`
	Priority string `json:"priority"`
	// NoCheck is a checkbox, and so empty unless it is selected.
	NoCheck string `json:"no-check"`
}

func (d draft) apply(e edits) client.Event {
	switch shown := d.Editable(); {
	case shown.CRLF:
		d.Payload = []byte(strings.ReplaceAll(e.Payload, "\n", "\r\n"))
	case shown.Marked:
		d.Payload = []byte(strings.ReplaceAll(e.Payload, visibleCR, "\r"))
	case shown.Obstacle == "":
		d.Payload = []byte(e.Payload)
	}
	keyFollowsTask := d.KeyIsTask() && e.Key == ""
	d.ContentType, d.Key, d.Priority = unlessEdited(d.ContentType, e.Type), unlessEdited(d.Key, e.Key), e.Priority
	if task := unlessEdited(d.Attributes["type"], e.Task); task != "" && d.Attributes != nil {
		d.Attributes["type"] = task
	}
	if keyFollowsTask {
		d.Key = d.Attributes["type"]
	}
	return d.Event
}

// KeyIsTask reports whether the job has its task as its key, as spec.keys.defaultKey gives it.
func (d draft) KeyIsTask() bool { return d.Key != "" && d.Key == d.Attributes["type"] }

// unlessEdited returns the original if a field still has it as it was shown, with controls spelled out.
func unlessEdited(original, field string) string {
	if field == terminal.Line(original) {
		return original
	}
	return field
}

// checkJSON refuses an edited payload that only claims to be JSON, because a typo would replace the original.
func (d draft) checkJSON(edited client.Event) error {
	if bytes.Equal(edited.Payload, d.Payload) {
		return nil
	}
	return checkJSON(edited.Submission)
}

func resubmit(ctx context.Context, r *http.Request, flow *client.Flow) (outcome, error) {
	var e edits
	var d draft
	if err := cmp.Or(json.NewDecoder(r.Body).Decode(&e), json.Unmarshal([]byte(e.Draft), &d)); err != nil {
		return outcome{}, invalid("reading the form: %v", err)
	}
	if !d.Again {
		if err := d.checkReplaceable(ctx, flow); err != nil {
			return outcome{}, err
		}
	}
	event := d.apply(e)
	if err := d.checkJSON(event); err != nil {
		return outcome{}, err
	}
	payload, err := fitToTask(ctx, flow, event.Attributes["type"], event.Payload, e.NoCheck != "")
	if err != nil {
		return outcome{}, err
	}
	event.Payload = payload
	receipt, err := d.submit(ctx, flow, event)
	done := outcome{Message: "Replaced the job.", Location: link(r.PathValue("flow"), "job", "id", receipt.ID)}
	switch {
	case d.Source == "" && !d.ReplaceByID:
		done.Message = "Stored the job under a new id. The earlier job is unchanged."
	case errors.Is(err, client.ErrConflict), err == nil && !receipt.New:
		// The producer does not say whether the job has started or succeeded since the check.
		done.Message, err = "Nothing was changed, so the job stays as it is.", cmp.Or(d.checkReplaceable(ctx, flow), err)
	}
	return done, err
}

func (d draft) submit(ctx context.Context, flow *client.Flow, event client.Event) (client.Receipt, error) {
	if d.ReplaceByID {
		return flow.Replace(ctx, d.JobID, d.Sequence, event)
	}
	return flow.Resubmit(ctx, event)
}

// checkReplaceable returns an error that says what has become of the job, unless it can be replaced.
func (d draft) checkReplaceable(ctx context.Context, flow *client.Flow) error {
	job, err := flow.Job(ctx, d.JobID)
	if err != nil {
		return err
	}
	if cause := d.conflictWith(job); cause != "" {
		return &client.Error{Kind: client.ErrConflict, Message: "Nothing was submitted. " + cause}
	}
	return nil
}

// conflictWith says why the draft cannot replace its job any more, or is empty.
func (d draft) conflictWith(job client.Job) string {
	const callAgain = "If your arguments should still run, call the task again."
	wasEnded := job.State == "cancelled" || job.State == "dropped"
	switch {
	case job.Sequence != d.Sequence:
		return "The job has got other arguments since the form opened. Open the job again to edit those."
	case job.State == "confirmed":
		return "The job has succeeded meanwhile. To run it again, submit it under a new id."
	case d.Unique && wasEnded:
		return "The job was " + job.State + " meanwhile. A newer call of its unique name may have run, and this form would undo that. " + callAgain
	case d.Unique && job.Phase == "running":
		return "The job is running. " + callAgain
	case job.Phase == "running":
		return "The job is running. Cancel it or wait until it fails, and then send this form again."
	}
	return ""
}
