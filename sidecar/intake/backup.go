package intake

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/backup"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Backup exports and imports the queue of a flow.
type Backup interface {
	queue.Exporter
	// Import fills the flow's empty queue and makes the flow load it. Its errors are those of
	// queue.Importer, and ErrNotSuspended.
	Import(ctx context.Context, snapshot queue.Snapshot) error
}

// ErrNotSuspended refuses an import into a flow that could store a job meanwhile.
var ErrNotSuspended = errors.New("the flow is not suspended; set spec.suspend to Enabled and wait until its status says so")

var (
	kindBackupRefused = kind(http.StatusConflict, "backup-refused", "The flow cannot be exported or imported now",
		"The queue is not durable or has regressed, another export or import is running, or the target of an import is not suspended or not empty. Nothing was changed.")
	kindBackupFailed = kind(http.StatusServiceUnavailable, "backup-failed", "The queue failed during an export or import",
		"The detail says why. An import is either complete or has changed nothing; a repeat is refused if it is complete.")
)

// isBackup reports whether a routed request is an export or an import.
func isBackup(r *http.Request) bool {
	return strings.HasSuffix(r.Pattern, "/export") || strings.HasSuffix(r.Pattern, "/import")
}

// backupAction runs one export or import at a time, which bounds their memory. It replaces the
// deadline of the request with one for each write.
func (i *Intake) backupAction(do action) action {
	return func(w http.ResponseWriter, r *http.Request, by jobs.Caller) error {
		if i.options.Backup == nil || i.options.Volatile {
			return kindBackupRefused.because("only Local and PostgreSQL queues can be exported and imported")
		}
		if !i.backingUp.TryAcquire(1) {
			return kindBackupRefused.because("another export or import of this flow is running; try again when it has ended")
		}
		defer i.backingUp.Release(1)
		switch err := do(i.withWriteTimeout(w), r, by); {
		case err == nil:
			return nil
		case errors.Is(err, backup.ErrInvalid), errors.Is(err, protocol.ErrInvalid):
			return kindInvalid.because(err.Error())
		case errors.Is(err, queue.ErrNotEmpty), errors.Is(err, ErrNotSuspended), errors.As(err, new(*queue.RegressedError)):
			return kindBackupRefused.because(err.Error())
		default:
			return kindBackupFailed.because(err.Error())
		}
	}
}

func (i *Intake) exportQueue(w http.ResponseWriter, r *http.Request, by jobs.Caller) error {
	var counts backup.Counts
	started := false
	err := i.options.Backup.Export(r.Context(), func(s queue.Snapshot) error {
		started = true
		w.Header().Set("Content-Type", backup.MediaType)
		w.Header().Set("Cache-Control", "no-store")
		origin := backup.Origin{Flow: i.options.Name, CreatedAt: time.Now()} //nolint:forbidigo // a date for people
		return backup.Write(w, origin, counts.Track(s))
	})
	switch {
	case err == nil:
		i.options.Log.Info("The queue was exported", "by", by.Subject, "jobs", counts.String())
	case started:
		i.options.Log.Error(err, "An export of the queue ended early", "by", by.Subject, "jobs", counts.String())
		control := http.NewResponseController(w)
		_ = control.SetWriteDeadline(time.Now().Add(i.options.LineTimeout)) //nolint:forbidigo // an I/O deadline
		_ = control.Flush()
		panic(http.ErrAbortHandler) // the status is sent, so only a broken transfer makes curl fail
	}
	return err
}

func (i *Intake) importQueue(w http.ResponseWriter, r *http.Request, by jobs.Caller) error {
	_, snapshot, err := backup.Read(deadlineReader{r.Body, http.NewResponseController(w), i.options.LineTimeout})
	if err != nil {
		return err
	}
	var counts backup.Counts
	if err := i.options.Backup.Import(r.Context(), counts.Track(snapshot)); err != nil {
		return err
	}
	i.options.Log.Info("The queue was imported", "by", by.Subject, "jobs", counts.String())
	writeJSON(w, http.StatusOK, typeJSON, counts)
	return nil
}

// deadlineReader applies a timeout to each read of a request body.
type deadlineReader struct {
	body    io.Reader
	control *http.ResponseController
	timeout time.Duration
}

func (r deadlineReader) Read(p []byte) (int, error) {
	_ = r.control.SetReadDeadline(time.Now().Add(r.timeout)) //nolint:forbidigo // an I/O deadline
	defer func() { _ = r.control.SetReadDeadline(time.Time{}) }()
	return r.body.Read(p)
}
