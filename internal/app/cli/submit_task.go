package cli

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/cli/rows"
	"github.com/workpulling/workpulling/internal/app/taskcheck"
	"github.com/workpulling/workpulling/runtime/protocol"
)

const noCheckAdvice = "To submit for a worker that is not deployed yet, add --no-check."

// misfitError refuses a row that the task of --type would not take.
type misfitError struct{ error }

// findTask returns the check for the task of --type.
func (f *submitFlags) findTask(ctx context.Context, flow *client.Flow, report *submitReport) (taskcheck.Task, error) {
	if f.eventType == "" {
		return taskcheck.Task{}, nil
	}
	var table *protocol.TaskTable
	err := awaitProducer(ctx, report, func() (err error) {
		table, err = flow.DeclaredTasks(ctx)
		return err
	})
	if err != nil {
		return taskcheck.Task{}, err
	}
	task, err := taskcheck.Find(table, f.eventType)
	if err != nil && !f.noCheck {
		return task, fmt.Errorf("nothing was submitted: %w. %s", err, noCheckAdvice)
	}
	return task, nil
}

// fitted gives rows the names of the task's parameters. It does so with --no-check too, so that the
// flag changes no job that an earlier run has stored.
func (r *inputReader) fitted(all iter.Seq[rows.Row]) iter.Seq[rows.Row] {
	return func(yield func(rows.Row) bool) {
		for row := range all {
			if row.Err == nil {
				if payload, err := r.task.Fit(row.Payload); err == nil {
					row.Payload = payload
				} else if !r.flags.noCheck {
					row.Err = misfitError{err}
				}
			}
			if !yield(row) {
				return
			}
		}
	}
}

// checkHeaders returns an error if the columns of a file do not fit the task. It precedes the first
// job of all files. A pipe can be checked only in its turn.
func (r *inputReader) checkHeaders() error {
	if !r.flags.csv || r.task == (taskcheck.Task{}) {
		return nil
	}
	for _, in := range r.inputs {
		if in.stream {
			continue
		}
		file, err := os.Open(in.path)
		if err != nil {
			continue // read reports it
		}
		for row := range r.split(in, file, func(string, ...any) {}) {
			err = r.headerMisfit(in, row)
			if err != nil || row.Err == nil {
				break
			}
		}
		_ = file.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

// headerMisfit returns the error that ends the command if a row shows that its columns do not fit.
func (r *inputReader) headerMisfit(in *input, row rows.Row) error {
	if _, misfits := errors.AsType[misfitError](row.Err); !misfits {
		return nil
	}
	r.report.locked(func() { r.report.advise(noCheckAdvice) })
	if !r.flags.csv {
		return nil // each line or file has its own names
	}
	return fmt.Errorf("the columns of %s do not fit: %w", in.name(), row.Err)
}
