package intake_test

import (
	"testing"
)

// ofParent is asMember for the members of alice's job "p".
const ofParent = asMember + "Workpulling-Parent:%7Calice%7Cp "

func TestEveryCancellationOfAJobStopsItsFanOut(t *testing.T) {
	stopped := []step{
		{"admin", "GET jobs/%7Calice%7Ca", 200, `"state":"cancelled"`},
		{"alice", "GET batches/may", 200, `"finalStep":{"id":"|then|alice|may","state":"cancelled"}`},
		{"alice", "GET jobs/child", 200, `"state":"stored"`},
	}
	for name, c := range map[string]struct {
		parent string
		cancel []step
	}{
		"by its id": {later + "p x", []step{
			{"alice", "DELETE jobs/p", 200, `"state":"cancelled","batches":1`},
			{"alice", later + "b Workpulling-Batch:june Workpulling-Parent:%7Calice%7Cp x", 409, "batch-cancelled"},
		}},
		"with force":     {later + "p x", []step{{"admin", "DELETE jobs/%7Calice%7Cp?force=true", 200, `"batches":1`}}},
		"while it runs":  {"POST jobs Idempotency-Key:p hang", []step{{"admin", "POST jobs/cancel?id=|alice|p", 200, ""}}},
		"by a filter":    {later + "p Workpulling-Key:k x", []step{{"admin", "POST jobs/cancel?key=k", 200, `{"cancelled":1,"requested":0}`}}},
		"with its batch": {later + "p Workpulling-Batch:outer x", []step{{"alice", "POST batches/outer/cancel", 200, `"cancelled":1`}}},
		"after its success": {awaits + "p x", []step{
			{"alice", "GET jobs/p?include=batch", 200, `"unfinishedBatches":1`},
			{"bob", "DELETE jobs/%7Calice%7Cp", 403, ""},
			{"alice", "DELETE jobs/p", 200, `"state":"confirmed","batches":1`},
			{"alice", "DELETE jobs/p", 409, "already-finished"},
		}},
		"with its batch, after its success": {awaits + "p Workpulling-Batch:outer x", []step{{"alice", "POST batches/outer/cancel", 200, `"cancelled":0`}}},
		"after it is forgotten": {later + "other x", []step{
			{"bob", "DELETE jobs/%7Calice%7Cp", 404, ""},
			{"alice", "DELETE jobs/p", 200, `"state":"unknown","batches":1`},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newJobWorld(t, nil).server.Config.Handler
			play(t, h, []step{
				{"alice", c.parent, 201, ""},
				{"alice", later + "a" + ofParent + "x", 201, ""},
				{"alice", after + "step Workpulling-Parent:%7Calice%7Cp x", 201, ""},
				{"alice", later + "child Workpulling-Parent:%7Calice%7Cp x", 201, ""},
			}...)
			play(t, h, append(c.cancel, stopped...)...)
		})
	}
}

func TestCancellingAJobNeedsTheRightToItsBatches(t *testing.T) {
	play(t, newJobWorld(t, nil).server.Config.Handler, []step{
		{"alice", "GET capabilities", 200, `"parent"`},
		{"alice", later + "p x", 201, ""},
		{"bob", later + "a Workpulling-Batch:may Workpulling-Parent:%20 x", 400, "Workpulling-Parent"},
		{"bob", later + "a" + ofParent + "x", 201, ""},
		{"bob", "DELETE jobs/%7Calice%7Cp", 403, ""},
		{"alice", "DELETE jobs/p", 200, `"forbiddenBatches":1`},
		{"bob", "GET jobs/a", 200, `"state":"stored"`},
		{"canceller", "DELETE jobs/%7Calice%7Cp", 200, `"batches":1`},
		{"bob", "GET jobs/a", 200, `"state":"cancelled"`},
	}...)
}
