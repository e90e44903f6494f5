package producer

import (
	"context"
	"fmt"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/store"
	"github.com/workpulling/workpulling/sidecar/intake"
)

// queueBackup implements intake.Backup.
type queueBackup struct{ sidecar *sidecar }

func (b queueBackup) Export(ctx context.Context, read func(queue.Snapshot) error) error {
	// The queue may not be open yet, because a halted flow never loads it.
	if _, err := b.sidecar.queue.ensureOpen(ctx); err != nil {
		return err
	}
	back, err := store.As[queue.Exporter](b.sidecar.queue.Adapter)
	if err != nil {
		return err
	}
	stats, _ := b.sidecar.member.stats(ctx) // on an error, the regression checks below pass
	if stats.Failure != nil && jobs.FailureCode(*stats.Failure) == runtimeconfig.FailureRegressed {
		return refuseExport(stats.Failure.Cause)
	}
	return back.Export(ctx, func(s queue.Snapshot) error {
		if s.Cursor < stats.Cursor {
			return refuseExport(&queue.RegressedError{Cursor: s.Cursor, SeenCursor: stats.Cursor})
		}
		return read(s)
	})
}

// refuseExport keeps a regressed queue from replacing the backup that may hold its lost jobs.
func refuseExport(regression error) error {
	return fmt.Errorf("%w. Keep your earlier exports; to accept the loss and export what is left, change spec.recoverNonce", regression)
}

// RefuseRegressed is for exports that bypass the sidecar. It wraps read so that a snapshot is refused
// if it is behind the watermark that a sidecar with this Options.HaltFile has saved by now, or if
// that sidecar has halted because of a regression.
func RefuseRegressed(haltFile string, document runtimeconfig.Producer, read func(queue.Snapshot) error) func(queue.Snapshot) error {
	watermark := openWatermarkFile(Options{HaltFile: haltFile}).latest
	return func(s queue.Snapshot) error {
		halt, err := readHalt(haltFile)
		if err == nil && halt.RecoverNonce == document.RecoverNonce && halt.Halt.Code == runtimeconfig.FailureRegressed {
			return refuseExport(halt.failure().Cause)
		}
		if regressed := delivery.CheckWatermark(controllerConfig(document).WatermarkScope, watermark, s.Cursor); regressed != nil {
			return refuseExport(regressed)
		}
		return read(s)
	}
}

func (b queueBackup) Import(ctx context.Context, snapshot queue.Snapshot) error {
	s := b.sidecar
	if err := b.checkSuspended(); err != nil {
		return err
	}
	s.queue.importing.Store(true)
	_, err := s.queue.ensureOpen(ctx)
	s.queue.importing.Store(false)
	if err != nil {
		return err
	}
	back, err := store.As[queue.Importer](s.queue.Adapter)
	if err != nil {
		return err
	}
	// The commit fences the running Controller, which would halt the flow. So that Controller is
	// replaced first, and the load of the new one waits until the commit has ended.
	locked := false
	defer func() {
		if locked {
			s.queue.loading.Unlock()
		}
	}()
	return back.Import(ctx, snapshot, func() error {
		if err := b.checkSuspended(); err != nil {
			return err
		}
		p := s.member.producer()
		if p == nil {
			return endpoint.ErrUnavailable
		}
		s.queue.loading.Lock()
		locked = true
		return p.Reload(ctx)
	})
}

func (b queueBackup) checkSuspended() error {
	if b.sidecar.document.Load().Value.Intake != runtimeconfig.IntakeSuspended {
		return intake.ErrNotSuspended
	}
	return nil
}
