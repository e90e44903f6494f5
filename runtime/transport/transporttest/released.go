package transporttest

import (
	"testing"

	"github.com/workpulling/workpulling/internal/testkit"
)

// Patience is how long Eventually waits.
const Patience = testkit.Timeout

// Eventually fails the test unless condition, which what describes, holds within Patience.
func Eventually(t testing.TB, what string, condition func() bool) {
	t.Helper()
	testkit.Eventually(t, what, condition)
}

// FindPort returns a free port of 127.0.0.1 that no other call returns while this process runs.
func FindPort() (int, error) { return testkit.FindPort() }

// FreeAddress returns 127.0.0.1 with a port of FindPort.
func FreeAddress(t testing.TB) string {
	t.Helper()
	return testkit.FreeAddress(t)
}
