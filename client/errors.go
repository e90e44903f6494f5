package client

import (
	"errors"
	"fmt"
	"time"
)

// The kinds of an *Error. Test for them with errors.Is.
var (
	// ErrForbidden means that a right is missing. The message names it, and says how to grant it.
	ErrForbidden = errors.New("forbidden")
	// ErrNotFound means that the flow, job or result does not exist, or no longer does.
	ErrNotFound = errors.New("not found")
	// ErrUnavailable means that the cluster, run or producer cannot answer now. Repeating is safe.
	ErrUnavailable = errors.New("unavailable")
	// ErrUnsupported means that the producer or the cluster's CRDs lack a feature.
	ErrUnsupported = errors.ErrUnsupported
	// ErrInvalid means that the request breaks a rule.
	ErrInvalid = errors.New("invalid")
	// ErrConflict means that the state of the job or flow rules the operation out.
	ErrConflict = errors.New("conflict")
)

// Error is a refusal by the API server or a producer, or a failure to reach one.
type Error struct {
	// Kind is one of the package's Err variables.
	Kind error `json:"-"`
	// Problem is the producer's problem type, such as "not-finished", if it answered with one. The
	// types are listed in docs/reference/problems.md.
	Problem string `json:"problem,omitempty"`
	Message string `json:"message"`

	// cause is Message without its advice, if it has any.
	cause      string
	retryAfter time.Duration
	// reconnect is set if a new connection or token may help.
	reconnect bool
	// noRun is set if nothing listens in the data directory.
	noRun bool
}

func (e *Error) Error() string { return e.Message }

// Unwrap returns the kind.
func (e *Error) Unwrap() error { return e.Kind }

// isBackPressure reports whether a producer works and has no room for a job.
func (e *Error) isBackPressure() bool {
	return e.Problem == "no-credit" || e.Problem == "queue-full" || e.Problem == "key-full"
}

func errorf(kind error, format string, args ...any) *Error {
	return &Error{Kind: kind, Message: fmt.Sprintf(format, args...)}
}

// advising appends advice to the message.
func (e *Error) advising(format string, args ...any) *Error {
	e.cause = e.Message
	e.Message += "; " + fmt.Sprintf(format, args...)
	return e
}
