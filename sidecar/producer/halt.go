package producer

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/workpulling/workpulling/internal/base/atomicfile"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// haltRecord describes a terminal failure. The queue is not loaded again, even after a restart,
// until a user changes spec.recoverNonce. The operator keeps the failure in the flow's status and
// passes it to every pod. Because that takes time, this record is also written to a file, for the
// pod's next process, and to an annotation of the Lease, for a member that takes over.

// haltRecord is the file, and the annotation of the Lease.
type haltRecord struct {
	RecoverNonce int64              `json:"recoverNonce"`
	Halt         runtimeconfig.Halt `json:"halt"`
	// Cursor and SeenCursor are those of a queue.RegressedError.
	Cursor     int64 `json:"cursor,omitempty"`
	SeenCursor int64 `json:"seenCursor,omitempty"`
}

// haltedBy returns the failure that blocks loading, or nil. It checks the configuration, the Lease's
// annotation and the file. An unreadable file counts as an unknown failure and is rewritten under
// the current nonce, so that a new nonce clears it. A file of another nonce is removed. The error is
// about updating the file; the failure is valid regardless.
func haltedBy(file, annotation string, document runtimeconfig.Producer) (*delivery.Failed, error) {
	if document.Halted != nil {
		return haltRecord{Halt: *document.Halted}.failure(), nil
	}
	if published, err := decodeHalt([]byte(annotation)); err == nil && published.RecoverNonce == document.RecoverNonce {
		return published.failure(), nil
	}
	record, err := readHalt(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		unknown := delivery.Failed{Stage: delivery.StageLoad, Cause: fmt.Errorf("an earlier process failed for good, and why is not known: %w", err)}
		return &unknown, recordHalt(file, document, unknown)
	case record.RecoverNonce != document.RecoverNonce:
		return nil, forgetHalt(file)
	}
	return record.failure(), nil
}

// forgetHalt removes the halt file after a recovery, so that reverting the nonce does not bring the
// failure back.
func forgetHalt(file string) error {
	if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("removing the record of a failure: %w", err)
	}
	return nil
}

func readHalt(file string) (haltRecord, error) {
	raw, err := os.ReadFile(file)
	if err != nil {
		return haltRecord{}, fmt.Errorf("reading the record of a failure: %w", err)
	}
	return decodeHalt(raw)
}

func decodeHalt(raw []byte) (haltRecord, error) {
	var record haltRecord
	if err := json.Unmarshal(raw, &record); err != nil {
		return haltRecord{}, fmt.Errorf("decoding the record of a failure: %w", err)
	}
	if record.Halt.Stage == "" {
		return haltRecord{}, errors.New("the record of a failure names none")
	}
	return record, nil
}

// haltOf returns the record of a terminal failure. ok is false for data of a newer format, which the
// right version can load, and for a fenced member of a shared queue, whose flow continues.
func haltOf(document runtimeconfig.Producer, f delivery.Failed) (record haltRecord, ok bool) {
	halt := runtimeconfig.Halt{Stage: string(f.Stage), Code: jobs.FailureCode(f), Reason: protocol.ClipReason(f.Cause.Error())}
	shared := document.QueueType != queueLocal && document.QueueType != queueMemory && document.QueueType != ""
	ok = halt.Code != runtimeconfig.FailureFormat && (!shared || halt.Code != runtimeconfig.FailureFenced)
	record = haltRecord{RecoverNonce: document.RecoverNonce, Halt: halt}
	if regressed, is := errors.AsType[*queue.RegressedError](f.Cause); is {
		record.Cursor, record.SeenCursor = regressed.Cursor, regressed.SeenCursor
	}
	return record, ok
}

// encode returns the record as JSON.
func (r haltRecord) encode() string {
	raw, err := json.Marshal(r)
	if err != nil { // impossible for strings and a number
		return ""
	}
	return string(raw)
}

// recordHalt writes a terminal failure to the halt file, unless haltOf excludes it.
func recordHalt(file string, document runtimeconfig.Producer, f delivery.Failed) error {
	record, ok := haltOf(document, f)
	if !ok {
		return nil
	}
	if err := atomicfile.Write(file, []byte(record.encode()), 0o600); err != nil {
		return fmt.Errorf("writing the record of a failure: %w", err)
	}
	return nil
}

// pastFailure is the cause of an earlier process's failure. It unwraps to the queue error that
// matches the recorded code, if there is one.
type pastFailure struct {
	reason string
	kind   error
}

func (p pastFailure) Error() string { return p.reason }
func (p pastFailure) Unwrap() error { return p.kind }

func (r haltRecord) failure() *delivery.Failed {
	h := r.Halt
	cause := pastFailure{reason: h.Reason}
	switch h.Code {
	case runtimeconfig.FailureRegressed:
		cause.kind = &queue.RegressedError{Cursor: r.Cursor, SeenCursor: r.SeenCursor}
	case runtimeconfig.FailureFenced:
		cause.kind = queue.ErrFenced
	case runtimeconfig.FailureConflict, runtimeconfig.FailureProtocol:
		cause.kind = queue.ErrConflict
	}
	return &delivery.Failed{Stage: delivery.Stage(h.Stage), Cause: cause}
}
