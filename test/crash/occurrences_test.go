//go:build crash

package crash

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/runtime/occurrences"
	"github.com/workpulling/workpulling/test/prober"
)

// TestSchedulesSurviveKills kills the active producer more often than the slow schedule is due. The queue
// forgets ids after a second, so an occurrence that was stored twice would have two sequences.
func TestSchedulesSurviveKills(t *testing.T) {
	const slowSeconds = 30
	for _, queue := range []string{"Local", "PostgreSQL"} {
		t.Run(queue, func(t *testing.T) {
			var mu sync.Mutex
			sequences := map[string]int64{}
			callbacks := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				var job struct {
					ID       string `json:"id"`
					Sequence int64  `json:"sequence"`
				}
				if json.NewDecoder(r.Body).Decode(&job) != nil { // the producer was killed while it sent
					w.WriteHeader(http.StatusServiceUnavailable)
					return
				}
				mu.Lock()
				defer mu.Unlock()
				if first, seen := sequences[job.ID]; seen && first != job.Sequence {
					t.Errorf("%s was stored as %d and as %d", job.ID, first, job.Sequence)
				}
				sequences[job.ID] = job.Sequence
			}))
			t.Cleanup(callbacks.Close)
			finished := func(schedule string) (due []time.Time) {
				mu.Lock()
				defer mu.Unlock()
				for _, id := range slices.Sorted(maps.Keys(sequences)) {
					if at, err := time.Parse(time.RFC3339, strings.TrimPrefix(id, occurrences.ID(schedule, ""))); err == nil {
						due = append(due, at)
					}
				}
				return due
			}
			edit := func(flow *v1alpha1.WorkPullingFlow) {
				flow.Spec.DeduplicationWindowSeconds = 1
				flow.Spec.Callback.URL = callbacks.URL
				flow.Spec.Schedules = []v1alpha1.ScheduleSpec{{Name: "fast", EverySeconds: 1}, {Name: "slow", EverySeconds: slowSeconds}}
			}
			var ctx context.Context
			var bed *Bed
			if queue == "Local" {
				ctx, bed = newBed(t, Options{Flow: edit})
			} else {
				ctx, bed, _, _ = newSharedBed(t, edit)
			}
			for began := time.Now(); len(finished("slow")) < 2; prober.Pause(ctx, betweenKills) {
				if err := bed.replaceActive(ctx); err != nil || time.Since(began) > settleLimit {
					t.Fatalf("the slow schedule has run at %v: %v", finished("slow"), err)
				}
			}
			if slow := finished("slow"); slow[1].Sub(slow[0]) != slowSeconds*time.Second {
				t.Errorf("the slow schedule skipped an occurrence: %v", slow)
			}
			if !prober.Await(ctx, settleLimit, pollEvery, func(context.Context) bool {
				return slices.ContainsFunc(finished("fast"), time.Now().Add(-2*time.Second).Before)
			}) {
				t.Errorf("the fast schedule is not on time again: %v", finished("fast"))
			}
			for _, line := range bed.Node.Deaths() {
				t.Error(line)
			}
		})
	}
}
