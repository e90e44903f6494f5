package local_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/local"
)

// BenchmarkLife takes jobs of 256 bytes from their store to their tombstone, behind a backlog of
// 10,000 and in groups of 200.
func BenchmarkLife(b *testing.B) {
	const group, backlog = 200, 10_000
	for name, ref := range map[string]func(int64) queue.JobRef{
		"rising ids": func(seq int64) queue.JobRef {
			return queue.JobRef{MessageID: "job-" + strconv.FormatInt(seq, 10), StoreSeq: seq}
		},
		"random ids": randomRef,
	} {
		b.Run(name, func(b *testing.B) {
			q, err := local.Open(b.Context(), local.Options{Dir: b.TempDir(), FlowUID: "uid-1", DeduplicationWindow: time.Hour})
			if err != nil {
				b.Fatal(err)
			}
			defer q.Close()
			_, _, epoch := load(b, q)
			refs, payload := make([]queue.JobRef, b.N+group), make([]byte, 256)
			for i := range refs {
				refs[i] = ref(int64(i) + 1)
			}
			stores := make([]queue.StoreRequest, group)
			b.ReportAllocs()
			b.ResetTimer()
			for n := 0; n < b.N; n += group {
				for i := range stores {
					stores[i] = request(refs[n+i].MessageID, payload)
				}
				if _, err := q.Apply(b.Context(), epoch, queue.Batch{
					Cursor: int64(n), Stores: stores, Accepts: refs[max(n-group, 0):n], Confirms: refs[max(n-backlog-group, 0):max(n-backlog, 0)],
				}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
