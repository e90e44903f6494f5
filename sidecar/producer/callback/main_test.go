package callback

import (
	"runtime/debug"
	"testing"

	"go.uber.org/goleak"
)

// Whatever a test starts has ended with it.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the tests allocate much, and keep little
	goleak.VerifyTestMain(m)
}
