package jobs

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// Narrowed reports whether a query selects by more than the state.
func Narrowed(q endpoint.JobQuery) bool {
	return q.Key != "" || q.IDPrefix != "" || q.Type != "" || !q.Since.IsZero()
}

// matchesMember checks a batch's job against a query.
func matchesMember(q endpoint.JobQuery, job endpoint.JobSummary) bool {
	retries := q.State == jobjson.StateRetrying && retrying(job)
	inState := q.State == "" || q.State == job.Status || q.State == string(job.Phase) || retries
	return inState && q.Matches(job)
}

// stateGuard starts the state of a gRPC filter with a type or a time. Older producers ignore unknown
// fields, but refuse an unknown state. Asking for capabilities first would race with a takeover.
const stateGuard = "v2:"

var (
	errNoTypeFilter = fmt.Errorf("%w: the producer's release is too old to select jobs by type or time; upgrade it", errors.ErrUnsupported)
	errNoRetrying   = fmt.Errorf("%w: the producer's release is too old to do this for the state retrying; upgrade it", errors.ErrUnsupported)
)

func needsGuard(f *pb.JobFilter) bool { return f.GetType() != "" || f.GetSince() != nil }

// withGuard sends a filter so that a producer either applies its type and time, or refuses it.
func withGuard[T any](filter *pb.JobFilter, send func(*pb.JobFilter) (*T, error)) (*T, error) {
	if needsGuard(filter) {
		filter = proto.CloneOf(filter)
		filter.State = stateGuard + filter.GetState()
	}
	response, err := send(filter)
	switch {
	case !errors.Is(err, protocol.ErrInvalid):
		// An older producer refuses a filter that it does not know as invalid, and this is no such refusal.
	case needsGuard(filter) && strings.Contains(err.Error(), `state "`+stateGuard):
		return nil, errNoTypeFilter
	case strings.Contains(err.Error(), jobjson.RetryingRefused):
		return nil, errNoRetrying
	}
	return response, err
}

// queryOf requires the guard, so that no client is written that is unsafe after a rollback.
func queryOf(f *pb.JobFilter) (endpoint.JobQuery, error) {
	state, guarded := strings.CutPrefix(f.GetState(), stateGuard)
	if needsGuard(f) && !guarded {
		return endpoint.JobQuery{}, fmt.Errorf("%w: with type or since, put %q before the state, so that older producers refuse the filter",
			protocol.ErrInvalid, stateGuard)
	}
	q := endpoint.JobQuery{
		State: jobjson.CanonicalState(state), Key: f.GetKey(), IDPrefix: f.GetIdPrefix(), Type: f.GetType(),
		After: cursorOf(f.GetAfter()), Limit: int(f.GetLimit()),
	}
	if f.GetSince() != nil {
		q.Since = f.GetSince().AsTime()
	}
	return q, nil
}
