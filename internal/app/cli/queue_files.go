package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/runtime/backup"
)

// stdio is the file name of standard input and output.
const stdio = "-"

func outputFileFlag(cmd *cobra.Command) *string {
	return cmd.Flags().StringP("output", "o", stdio, "file to write, or - for standard output")
}

// writeOutput lets write fill a file. A regular file is replaced only if write succeeds, so that a
// failed export keeps the previous backup.
func writeOutput(cmd *cobra.Command, path string, write func(io.Writer) error) error {
	if path == stdio {
		if isTerminal(cmd.OutOrStdout()) {
			return &usageError{errors.New("name a file with -o, or redirect standard output")}
		}
		return write(cmd.OutOrStdout())
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		file, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		if isTerminal(file) {
			return errors.Join(usagef("%s is a terminal; name a file with -o", path), file.Close())
		}
		return errors.Join(write(file), file.Close())
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	file, err := os.CreateTemp(dir.Name(), filepath.Base(path)+".partial-")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	if err := errors.Join(write(file), file.Sync(), file.Close()); err != nil {
		return err
	}
	if err := os.Rename(file.Name(), path); err != nil {
		return err
	}
	if runtime.GOOS == "windows" { // directories cannot be synced there
		return nil
	}
	return dir.Sync()
}

func openInput(path string) (*os.File, error) {
	if path == stdio {
		return os.Stdin, nil
	}
	return os.Open(path)
}

// openVerified verifies a whole export and returns it, positioned at its start. Input that cannot
// be read twice is copied to a temporary file without a name.
func openVerified(cmd *cobra.Command, path string) (*os.File, error) {
	file, err := openInput(path)
	if err != nil {
		return nil, err
	}
	var in io.Reader = file
	start, err := file.Seek(0, io.SeekCurrent)
	if err != nil {
		defer file.Close()
		if file, err = os.CreateTemp("", "workpulling-import-"); err != nil {
			return nil, fmt.Errorf("%w; set TMPDIR to a directory with room for the export", err)
		}
		in, err = io.TeeReader(in, file), os.Remove(file.Name())
	}
	if err == nil {
		err = verifyExport(cmd, in)
	}
	if err == nil {
		_, err = file.Seek(start, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

func verifyExport(cmd *cobra.Command, in io.Reader) error {
	origin, snapshot, err := backup.Read(interruptibleReader{cmd.Context(), in})
	if err != nil {
		return err
	}
	name := "The export"
	if origin.Flow != "" {
		name += fmt.Sprintf(" of %.253q", origin.Flow)
	}
	progress := newProgress(cmd, "Checking")
	return progress.finish(name+" from "+origin.CreatedAt.Format(time.RFC3339)+" is intact", backup.Verify(progress.track(snapshot)))
}

// interruptibleReader lets Ctrl-C end the reading of a long file.
type interruptibleReader struct {
	ctx context.Context
	in  io.Reader
}

func (r interruptibleReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.in.Read(p)
}
