package jobs

import (
	"strings"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// Narrowed reports whether a query selects by more than the state.
func Narrowed(q endpoint.JobQuery) bool {
	return q.Key != "" || q.IDPrefix != "" || q.Type != "" || !q.Since.IsZero()
}

// matchesMember checks a batch's job against a query.
func matchesMember(q endpoint.JobQuery, job endpoint.JobSummary) bool {
	return job.InState(q.State) && q.Matches(job)
}

// statePrefix is ignored until 0.10. Clients of 0.8 put it before the state of a filter with a type or a time.
const statePrefix = "v2:"

func queryOf(f *pb.JobFilter) endpoint.JobQuery {
	q := endpoint.JobQuery{
		State: jobjson.CanonicalState(strings.TrimPrefix(f.GetState(), statePrefix)), Key: f.GetKey(), IDPrefix: f.GetIdPrefix(), Type: f.GetType(),
		After: cursorOf(f.GetAfter()), Limit: int(f.GetLimit()),
	}
	if f.GetSince() != nil {
		q.Since = f.GetSince().AsTime()
	}
	return q
}
