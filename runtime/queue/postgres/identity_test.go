package postgres_test

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/postgres"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
)

var (
	orders = queue.FlowName{Namespace: "shop", Name: "orders"}
	copied = queue.FlowName{Namespace: "staging", Name: "orders"}
)

func TestCopiedFlowNeitherFencesNorRemovesTheOriginal(t *testing.T) {
	server := sharedServer(t)
	original := optionsAt(server.Address(), server.Database(t))
	q := opened(t, original) // as by a release that records no name
	_, _, epoch := load(t, q)
	store(t, q, epoch, 0, "a")
	other := original
	other.Flow, other.Adopt = copied, true
	refused := func(err error, owner queue.FlowName) {
		t.Helper()
		got, _ := errors.AsType[*queue.ForeignError](err)
		if diff := cmp.Diff(&queue.ForeignError{QueueID: "flow", Jobs: 1, Flow: owner}, got); diff != "" {
			t.Fatalf("error %v (-want +got)\n%s", err, diff)
		}
	}
	_, err := postgres.New(t.Context(), other)
	refused(err, queue.FlowName{})

	original.Flow = orders
	opened(t, original)
	_, err = postgres.New(t.Context(), other)
	refused(err, orders)
	refused(postgres.Claim(t.Context(), other), orders)
	for _, other.Flow = range []queue.FlowName{copied, {}} {
		_, err = postgres.Remove(t.Context(), other)
		refused(err, orders)
	}
	store(t, q, epoch, 1, "b")
}

func TestListStranded(t *testing.T) {
	server := sharedServer(t)
	options := optionsAt(server.Address(), server.Database(t))
	fill := func(id string, flow queue.FlowName, jobs ...string) *postgres.Queue {
		options.FlowUID, options.Flow = id, flow
		q := opened(t, options)
		_, _, epoch := load(t, q)
		store(t, q, epoch, 0, jobs...)
		return q
	}
	fill("waiting", orders, "a", "b")
	fill("empty", orders)
	fill("elsewhere", copied, "a")
	_, err := fill("dead", orders, "a").Apply(t.Context(), 1, queue.Batch{
		DeadLetters: []queue.DeadLetterRequest{{MessageID: "a", StoreSeq: 1}},
	})
	must(t, err)
	got, err := fill("own", orders, "a").ListStranded(t.Context())
	must(t, err)
	if diff := cmp.Diff([]queue.Summary{{QueueID: "dead", DeadLetters: 1}, {QueueID: "waiting", Jobs: 2}}, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestFlowRunsWithoutTheRightToRecordItsName(t *testing.T) {
	server := sharedServer(t)
	database := server.Database(t)
	options := optionsAt(server.Address(), database)
	opened(t, options)
	must(t, server.Exec(t.Context(), database, "REVOKE CREATE ON SCHEMA workpulling FROM "+postgrestest.User))
	options.Flow = orders
	q := opened(t, options)
	_, _, epoch := load(t, q)
	store(t, q, epoch, 0, "a")
	_, err := q.ListStranded(t.Context())
	retriable(t, "listing", err)
	options.Adopt = true
	_, err = postgres.New(t.Context(), options)
	retriable(t, "adopting", err)
}
