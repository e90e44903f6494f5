package standalone

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

func TestOnlyAnAppThatWasNeverReadyIsToldToUseItsPort(t *testing.T) {
	r, start := &replica{app: &app{}, pool: &poolPlan{}}, time.Unix(1, 0)
	r.pool.WorkerPool = &v1alpha1.WorkerPool{}
	r.app.since.Store(&start)
	for readyRun, want := range map[int64]string{0: "is still starting", start.UnixNano(): "has stopped taking jobs: refused"} {
		r.readyRun.Store(readyRun)
		if got := r.lacks(errors.New("refused")); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
