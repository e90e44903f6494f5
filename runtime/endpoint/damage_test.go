package endpoint_test

import (
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/queue/damagetest"
)

func TestDamagedMetadataIsReportedAndRepaired(t *testing.T) {
	for _, prefix := range []string{"usage", "j/", "n/", "b/", "m/", "t/"} {
		t.Run(prefix, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				f := startTaskFlow(t, extendWindow(16<<10))
				f.fanOut(3, 0)
				<-time.After(taskWindow)
				if n := f.stats(t).DamagedMetadata; n != 0 {
					t.Fatalf("%d damaged records are reported in an intact queue", n)
				}
				damagetest.Damage(t, f.queue, f.stats(t).Epoch, prefix)
				f.restart()
				<-time.After(taskWindow)
				_, err := f.queue.ListMetadata(t.Context(), "", "z", 100)
				if n := f.stats(t).DamagedMetadata; n != 1 || err != nil {
					t.Errorf("%d damaged records are reported, and the queue answers %v", n, err)
				}
			})
		})
	}
}
