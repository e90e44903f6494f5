// Package seeds gives randomised tests their seed. Each seed is in the log of its test, in the form that replays it.
// This package is plumbing for Workpulling's own tests.
package seeds

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Variable is the environment variable that names the seed to replay.
const Variable = "WORKPULLING_SEED"

// New is the seed that Variable names, or else a random one. A seed replays what a test chooses, not how goroutines are scheduled.
func New(t testing.TB) uint64 {
	t.Helper()
	seed := rand.Uint64()
	if text := os.Getenv(Variable); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("reading %s: %v", Variable, err)
		}
	}
	t.Logf("%s=%d", Variable, seed)
	return seed
}
