package queue

import "time"

// MaxAuditLines bounds the audit trail; the oldest lines go first.
const MaxAuditLines = 10_000

// AuditLine is one operation of an administrator, such as a redrive or a cancellation.
type AuditLine struct {
	// Number counts from 1 and is never reused.
	Number uint64
	At     time.Time
	// Action is one of the Audit constants.
	Action string
	JobRef
	// Text is what the caller gave, cut to protocol.MaxReasonBytes.
	Text string
}

// Values of AuditLine.Action.
const (
	AuditRedrive      = "redrive"
	AuditDrop         = "drop"
	AuditAcceptOrphan = "accept-orphan"
	AuditCancel       = "cancel"
	AuditRunNow       = "run-now"
	AuditReplace      = "replace"
	AuditErase        = "erase"
)
