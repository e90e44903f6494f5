// Package redact removes what a handler wrote from reasons and progress messages.
//
// A stored reason does not say who wrote which part: a Go handler's error is the whole reason. So
// only the sentences listed here stay. A sentence of Workpulling that is missing is hidden too.
package redact

import (
	"regexp"
	"strings"

	"github.com/workpulling/workpulling/runtime/jobjson"
)

// Notice stands for the removed text. It has no digits, which groups of dead letters take for ids.
const Notice = "[hidden, as it may quote the payload; the role workpulling-admin shows it]"

func anyOf(patterns ...string) string { return "(?:" + strings.Join(patterns, "|") + ")" }

const (
	duration = `[0-9][0-9.hmµns]*s`
	// name is that of a task or a Celery queue, which lists show anyway.
	name = `(?:"[^"]*"|'[^']*')`
	exit = `the command (?:exited with code -?\d+|was ended by signal \d+ \([a-zA-Z/0-9 ]+\))`
)

// wrapper precedes the reason of an attempt.
var wrapper = anyOf(
	`the job expired before its retry; last failure`,
	`the worker's drain cut the job off`,
	`the job was handed back during its worker's drain`,
	`the handler asked for a new worker, which uses an attempt`,
	`the job may have done its work, and its task has one attempt`,
)

// symptom is a reason that the sidecar, the producer, the launcher or an SDK has worded.
var symptom = anyOf(
	`the handler answered \d{3}\b`,
	`the handler ran past its (?:task's )?timeout(?: of `+duration+`)?`,
	`the handler (?:rejected the job|gave no reason for the delay|ended its goroutine|was told that the job is cancelled)`,
	`the handler failed(?: while nobody took its word)?`,
	`the handler's (?:answer broke off|address is not valid|Workpulling-Outcome is not understood)`,
	`handler panicked`,
	`the (?:connection to the handler|stream to the app) broke`,
	`the app (?:could not be reached|restarted while it ran the job|did not answer the cancellation|does not listen on \S+:\d+)`,
	`the app's result is not understood`,
	`no process of the app has a stream open`,
	`its time was over before the app could be given it`,
	`a header of the job cannot be sent`,
	`the sidecar stopped while the handler was running`,
	`the cancellation was forced`,
	`the worker(?:'s process)? was lost(?: while it ran the job| before it reported whether the job had started)?`,
	`the worker (?:refused the delivery|cannot write its running set|has no process ready for the job)`,
	`the job expired (?:before it started|before its retry|while it waited, and may have started before)`,
	`(?:the )?stored job (?:\d+ )?is damaged(?:; drop it and submit it again under a new id)?`,
	`an attempt failed; the job's history has the reason`,
	`the producer had no memory for the reason`,
	`(?:a person )?dropped(?: it)?$`,

	`(?:the (?:job timed out|job was cancelled|stream to the sidecar ended|worker stopped), and )?`+exit+
		`(?: after the drain signal| and asked for a later try)?`+
		`(?: after its container ran out of memory \(OOM kill\); raise the container's resources\.limits\.memory, or run fewer jobs at once)?`,
	`the program "[^"]*" (?:does not exist|is not executable|is not an executable file in PATH|cannot be started)`,

	`the job's process (?:exited with code \d+|was ended by SIG[A-Z0-9]+(?:, perhaps for lack of memory)?)`,
	`this worker (?:has no task|does not consume the queue) `+name+`; the job waits for a worker that (?:has it|does)`,
	`task "[^"]*" of this worker lacks a field of the input; the job waits for a worker that has it`,
)

const (
	attemptLimit = ` \(the task declares \d+ attempts, but the flow's maxAttempts allows only \d+\)`
	// podFailure is the operator's account of a worker's end. Only a response can follow it.
	podFailure = `^: pod \S+(?:: container \S+ (?:ran out of memory|ended with exit code|was stopped because)| was (?:evicted|preempted|rejected|ended)\b)`
	response   = "; response: "
)

// class is the name of an exception. Capitals alone would also match a person's name or a token, so
// it must end like an exception.
var class = `(?:[a-z_][a-z0-9_]{0,30}\.){0,4}(?:[A-Z][A-Za-z0-9]{0,50})?` + anyOf(
	"Error", "Exception", "ExceptionGroup", "Warning", "Fault", "Failure", "Failed", "Violation", "Timeout", "Exceeded", "Expired",
	"Exit", "Interrupt", "Iteration", "Denied", "Refused", "Declined", "Disconnected", "Unavailable", "Unauthorized", "Forbidden", "Conflict",
	"NotFound", "DoesNotExist", "MultipleObjectsReturned", "NoResultFound", "Http404", "NotRegistered", "Terminated", "Cancelled",
	"Reject", "Delay", "Interrupted", "NotFinished", "IdReused", "InvalidRequest",
)

// classEnd also accepts Node's "Error [CODE]: ", and the Notice.
const classEnd = `(?:$|: | \[)`

var (
	wrappers     = regexp.MustCompile(`^(?:` + wrapper + `(?:: |$))*`)
	knownSymptom = regexp.MustCompile(`^` + symptom + `(?:` + attemptLimit + `)?`)
	knownCause   = regexp.MustCompile(podFailure)
	// The Celery worker puts the class of its outcome before that of the task's exception.
	knownClass = regexp.MustCompile(`^(` + response + `(?:(?:Reject|Delay|Interrupted): )?` + class + `)` + classEnd)
)

// Reason returns a reason up to the first text of a handler, and the Notice if there was any. The
// status code and the exception's class stay.
func Reason(reason string) string {
	end := len(wrappers.FindString(reason))
	if known := knownSymptom.FindString(reason[end:]); known != "" {
		end += len(known)
		if knownCause.MatchString(reason[end:]) {
			cause, _, _ := strings.Cut(reason[end:], response)
			end += len(cause)
		}
		if match := knownClass.FindStringSubmatch(reason[end:]); match != nil {
			end += len(match[1])
		}
	}
	if end == len(reason) {
		return reason
	}
	return strings.TrimLeft(strings.TrimSuffix(reason[:end], " ")+" "+Notice, " ")
}

// Progress returns the Notice for a progress message. A warning remains one, so that a viewer's status
// does not hide the trouble.
func Progress(message string) string {
	switch {
	case message == "":
		return ""
	case strings.HasPrefix(message, jobjson.ProgressWarning):
		return jobjson.ProgressWarning + Notice
	}
	return Notice
}
