// Package posix holds the system calls that Linux and macOS have and Windows lacks, so that the
// root package and the command line compile for all three.
//
// Invariant: a feature that depends on these calls asks Require first, and reports its error.
package posix

import (
	"errors"
	"fmt"
	"runtime"
)

// ErrLocked means that another open file holds the lock.
var ErrLocked = errors.New("the file is locked")

// Require returns an error that wraps errors.ErrUnsupported if feature cannot work on this system.
func Require(feature string) error { return requireOn(runtime.GOOS, feature) }

func requireOn(system, feature string) error {
	if system != "windows" {
		return nil
	}
	return fmt.Errorf("%w: %s needs Linux or macOS; on Windows, use WSL", errors.ErrUnsupported, feature)
}
