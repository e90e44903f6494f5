package heap

import (
	"runtime"
	"testing"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/internal/testkit"
)

func TestAdmissionFollowsWhatLives(t *testing.T) {
	b := NewBudget(logr.Discard(), 64<<20)
	testkit.Eventually(t, "room in an empty heap", func() bool { return b.Admit(40<<20, 50) })
	live := make([]byte, 40<<20)
	if b.Admit(1, 50) {
		t.Error("a heap above its bound admits more")
	}
	runtime.KeepAlive(live)
	testkit.Eventually(t, "room after the data has died", func() bool { return b.Admit(1, 50) })
}

func TestAPoolAdmitsCallers(t *testing.T) {
	for name, tc := range map[string]struct {
		limit int64
		want  int
	}{
		"up to its size":                      {limit: 1 << 40, want: 16},
		"its guaranteed part, on a full heap": {limit: 100, want: 2},
	} {
		t.Run(name, func(t *testing.T) {
			b := NewBudget(logr.Discard(), tc.limit)
			b.Admit(1<<20, 100)
			pool := b.Pool("callers", 16)
			var releases []func()
			for release, ok := pool.Reserve(1); ok; release, ok = pool.Reserve(1) {
				releases = append(releases, release)
			}
			if len(releases) != tc.want || b.Throttled()["callers"] != 1 {
				t.Fatalf("%d callers and refusals %v, want %d and one", len(releases), b.Throttled(), tc.want)
			}
			releases[0]()
			if _, ok := pool.Reserve(1); !ok {
				t.Error("a caller that has left makes no room")
			}
		})
	}
}
