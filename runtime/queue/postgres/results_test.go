package postgres_test

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	adapter "github.com/workpulling/workpulling/runtime/store"
)

// keeperOnly hides ReadResults, so that the adapter reads one result at a time.
type keeperOnly struct {
	queue.WorkQueue
	queue.ResultKeeper
}

func TestManyResultsAreReadWithinABound(t *testing.T) {
	server := sharedServer(t)
	q := opened(t, optionsAt(server.Address(), server.Database(t)))
	_, _, epoch := load(t, q)
	store(t, q, epoch, 0, "a", "b", "empty", "waiting")
	var batch queue.Batch
	for i, id := range []string{"a", "b", "empty"} {
		ref, body := refTo(int64(i+1), id), []string{"12", "345", ""}[i]
		batch.Confirms = append(batch.Confirms, ref)
		batch.Results = append(batch.Results, queue.JobResult{JobRef: ref, Output: protocol.Output{Body: []byte(body)}})
	}
	apply(t, q, epoch, batch)

	ids := []string{"waiting", "b", "empty", "a", "b", "unknown"}
	for maxBytes, want := range map[int64][]string{
		adapter.WithoutBodies: {"=", "b=", "empty=", "a=", "b=", "="},
		1:                     {"=", "b=345"},
		3:                     {"=", "b=345"},
		4:                     {"=", "b=345", "empty=", "a=12"},
		8:                     {"=", "b=345", "empty=", "a=12", "b=345"},
		9:                     {"=", "b=345", "empty=", "a=12", "b=345", "="},
	} {
		for name, backend := range map[string]queue.WorkQueue{"at once": q, "one at a time": keeperOnly{q, q}} {
			results, err := adapter.From(backend).ReadResults(t.Context(), ids, maxBytes)
			must(t, err)
			var got []string
			for _, r := range results {
				got = append(got, fmt.Sprintf("%s=%s%s", r.MessageID, r.Body, r.Omitted))
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s, within %d bytes (-want +got)\n%s", name, maxBytes, diff)
			}
		}
	}
}
