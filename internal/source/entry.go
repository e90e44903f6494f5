package source

import (
	"fmt"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// entry is one message from its receipt until its StoredAck.
type entry struct {
	message Message
	job     protocol.Job
	key     string
	bytes   int
	// invalid says why the message cannot become a job.
	invalid string
	// contentType is the default that the job was given, and untyped the job without it.
	contentType string
	untyped     *protocol.Job
	// resubmitted is true if an earlier session may have stored the job, and repeat if an earlier
	// message has.
	resubmitted, repeat bool
	// unique is the name of a unique job.
	unique protocol.KeyHash
	// calling is true during the entry's call. A replacement is postponed while the job that it replaces
	// is being cancelled.
	calling, postponed bool
	postponements      int
	// needsCheck is true if the flow has the row's job unfinished, and a call must tell whether that is being cancelled.
	needsCheck bool

	// token is 0 until the job is submitted in the current session, and answered is true once that
	// session has said Stored.
	token    uint64
	answered bool
	// stored is true once any session has said Stored, or the call has succeeded.
	stored bool
	// settling is true once the entry was given to the broker's side, and settled once the broker has
	// confirmed that it is acknowledged or set aside.
	settling, settled bool
}

func newEntry(source string, m Message, maxPayload int) *entry {
	job, err := jobOf(source, m, maxPayload)
	e := &entry{message: m, job: job, key: protocol.KeyOf(job.Headers), bytes: len(m.Body)}
	for name, value := range m.Attributes {
		e.bytes += len(name) + len(value)
	}
	if err != nil {
		e.invalid = err.Error()
	}
	return e
}

// defaultContentType gives a job without a content type that one, and keeps its id.
func (e *entry) defaultContentType(contentType string) {
	if contentType == "" || e.job.Headers[protocol.HeaderContentType] != "" || e.message.Action == Cancel {
		return
	}
	typed := e.message
	typed.ContentType = contentType
	e.contentType, e.untyped = contentType, new(e.job)
	e.job = protocol.NewEventJob(e.job.MessageID, headersOf(typed), typed.Body)
}

// avoidConflict changes a job whose id the flow has with other content, or gives it up if the id is the app's.
func (e *entry) avoidConflict() {
	if e.untyped != nil { // the message may have been stored before the default was set
		e.job, e.untyped = *e.untyped, nil
		return
	}
	if e.message.AppKey != "" {
		e.keepForAPerson(fmt.Sprintf("the flow has the id %.200q with other content; %s", e.message.AppKey, newIDRemedy))
		return
	}
	e.job.MessageID += "+" // another submitter has used the id
	e.defaultContentType(e.contentType)
}

// The remedies for a row whose id is taken.
const (
	newIDRemedy   = "delete the row, or give it another workpulling-id and set its retry_at to NULL"
	replaceRemedy = `delete the row, or give it the attribute "@action": "replace" and set its retry_at to NULL; ` +
		"an app avoids this with the option replace"
)

// keepForAPerson has the message set aside without another try.
func (e *entry) keepForAPerson(reason string) {
	e.message.Conflict = true
	e.invalid = reason
	if e.holdsKey() {
		e.invalid += fmt.Sprintf(". Until then, the later rows of the key %.100q wait", e.key)
	}
}

// needsCall reports whether the entry takes a call of its own, because the stream only stores.
func (e *entry) needsCall() bool { return e.unique != 0 || e.message.Action != Submit }

// needsSubmission reports whether the job is neither under way nor decided in the current session.
func (e *entry) needsSubmission() bool {
	if e.needsCall() {
		return !e.calling && !e.postponed && !e.stored && e.invalid == ""
	}
	return e.token == 0 && e.invalid == ""
}

// holdsKey reports whether the entry, once decided, is set aside together with the rest of its key.
func (e *entry) holdsKey() bool { return !e.stored && e.message.HoldsKey && e.key != "" }
