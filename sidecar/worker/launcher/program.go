package launcher

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"github.com/workpulling/workpulling/internal/base/textenc"
)

// maxInterpreterLine is how much of a script Linux reads to find its interpreter.
const maxInterpreterLine = 256

var errCRLF = errors.New("its #! line ends with CR; save the script with LF line ends")

// checkProgram finds the faults that would fail every job, so that none uses an attempt.
func checkProgram(program string) error {
	path, err := exec.LookPath(program)
	if err != nil {
		return err
	}
	line, isScript := strings.CutPrefix(firstLine(path), "#!")
	if words := strings.Fields(line); isScript && len(words) > 0 {
		// Some interpreters accept a CR after an option, but none is found with one in its name.
		if strings.HasSuffix(line, "\r") && !strings.ContainsAny(strings.TrimLeft(strings.TrimPrefix(line, "/usr/bin/env"), " \t"), " \t") {
			return errCRLF
		}
		_, err = os.Stat(words[0])
	}
	return err
}

// firstLine returns "" for a program that may be run but not read.
func firstLine(path string) string {
	file, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer file.Close()
	start, _ := io.ReadAll(io.LimitReader(file, maxInterpreterLine))
	line, _, _ := strings.Cut(string(start), "\n")
	return line
}

// startFailure explains why a program could not be started.
func startFailure(program string, err error) string {
	var problem string
	switch {
	case errors.Is(err, exec.ErrNotFound):
		problem = "is not an executable file in PATH"
	case errors.Is(err, fs.ErrNotExist):
		problem = "does not exist"
		if _, err := exec.LookPath(program); err == nil {
			problem = "needs an interpreter or a dynamic loader that does not exist"
		}
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EISDIR):
		problem = "is not executable"
	case errors.Is(err, syscall.ENOEXEC):
		problem = "is neither a binary for this machine nor a script that starts with #!"
	default:
		problem = "cannot be started: " + textenc.Printable(err.Error())
	}
	return fmt.Sprintf("the program %q %s", program, problem)
}
