package jobs

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/runtime/transport"
)

func keyedJob(id, key, payload string) protocol.Job {
	job := protocol.Job{MessageID: id, Payload: []byte(payload)}
	if key != "" {
		job.Headers = map[string]string{protocol.HeaderKey: key}
	}
	return job
}

// slowLoad is a queue whose load waits until the channel is closed.
type slowLoad struct {
	*memory.Queue
	proceed chan struct{}
}

func (q slowLoad) Load(ctx context.Context, owner string, visit func(queue.Row) error) (queue.State, queue.Epoch, error) {
	select {
	case <-q.proceed:
	case <-ctx.Done():
	}
	return q.Queue.Load(ctx, owner, visit)
}

// blockedKey returns Ana's service of a loading producer. Its backlog is full with "second" and
// "third", which wait behind the dead letter "first" of the key "k".
func blockedKey(t *testing.T, strict bool) (s Service, finishLoad func()) {
	t.Helper()
	q, err := memory.New(memory.Options{DeduplicationWindow: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	_, epoch, err := q.Load(t.Context(), "earlier", func(queue.Row) error { return nil })
	var stores queue.Batch
	for _, id := range []string{"first", "second", "third"} {
		stores.Stores = append(stores.Stores, queue.StoreRequest{Job: keyedJob(id, "k", "old"), Submitter: "ana", Schedule: &protocol.Schedule{Key: "k"}})
	}
	_, storeErr := q.Apply(t.Context(), epoch, stores)
	_, failErr := q.Apply(t.Context(), epoch, queue.Batch{DeadLetters: []queue.DeadLetterRequest{{MessageID: "first", StoreSeq: 1}}})
	if err := errors.Join(err, storeErr, failErr); err != nil {
		t.Fatal(err)
	}
	config, loading := delivery.DefaultControllerConfig(), slowLoad{q, make(chan struct{})}
	config.StrictKeys, config.BacklogJobs = strict, 2
	producer := endpoint.NewProducer(endpoint.ProducerOptions{Config: config, Queue: loading, Owner: "test", Intake: delivery.SetIntake{Open: true}})
	var running sync.WaitGroup
	running.Go(func() { _ = producer.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return serviceFor(t, producer, "ana", transport.VerbCreate), func() {
		close(loading.proceed)
		synctest.Wait()
	}
}

func TestAReplacementIsPlannedAlikeDuringAndAfterTheLoad(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		s, finishLoad := blockedKey(t, true)
		plans := func() (all []string) {
			for _, job := range []protocol.Job{keyedJob("first", "k", "new"), keyedJob("second", "k", "new"), keyedJob("first", "", "new")} {
				if plan, err := s.PlanReplacement(t.Context(), job, 0); err != nil {
					all = append(all, fmt.Sprint("invalid: ", errors.Is(err, protocol.ErrInvalid)))
				} else {
					all = append(all, fmt.Sprint("place ", plan.Replaces.Place))
				}
			}
			return all
		}
		during := plans()
		finishLoad()
		want := []string{"place 1", "place 2", "invalid: true"}
		if diff := cmp.Diff([][]string{want, want}, [][]string{during, plans()}); diff != "" {
			t.Errorf("(-want +got)\n%s", diff)
		}
	})
}

func TestOnlyAReplacementThatUnblocksAKeyPassesAFullBacklog(t *testing.T) {
	for name, c := range map[string]struct {
		strict bool
		job    protocol.Job
		stored bool
	}{
		"the dead letter":     {true, keyedJob("first", "k", "new"), true},
		"under another key":   {true, keyedJob("first", "other", "new"), false},
		"without strict keys": {false, keyedJob("first", "k", "new"), false},
		"a waiting job":       {true, keyedJob("second", "k", "new"), false},
		"a new job":           {true, keyedJob("fourth", "k", "new"), false},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				s, finishLoad := blockedKey(t, c.strict)
				finishLoad()
				earlier := make(chan error)
				go func() {
					_, err := s.Replace(t.Context(), keyedJob("earlier", "", "x"), nil)
					earlier <- err
				}()
				synctest.Wait()
				_, err := s.Replace(t.Context(), c.job, nil)
				_, later := s.Replace(t.Context(), keyedJob("later", "", "x"), nil)
				if diff := cmp.Diff([]bool{false, c.stored, false}, []bool{<-earlier == nil, err == nil, later == nil}); diff != "" {
					t.Errorf("stored of an earlier job, the replacement (%v) and a later job (-want +got)\n%s", err, diff)
				}
			})
		})
	}
}

func TestRepeatsOfAnUnblockingReplacementMakeNoRoomForOtherJobs(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		s, finishLoad := blockedKey(t, true)
		finishLoad()
		job := keyedJob("first", "k", "new")
		plan, err := s.PlanReplacement(t.Context(), job, 0)
		if err != nil {
			t.Fatal(err)
		}
		again := endpoint.Submission{Job: job, Digest: endpoint.Digest(job), Replaces: plan.Replaces}
		var stored []bool
		for _, answer := range s.Producer.SubmitBatch(t.Context(), []endpoint.Submission{again, again, {Job: keyedJob("other", "", "x")}}) {
			stored = append(stored, answer.Err == nil)
		}
		if diff := cmp.Diff([]bool{true, false, false}, stored); diff != "" {
			t.Errorf("(-want +got)\n%s", diff)
		}
	})
}

func TestAFullQueueOutdatesNoPlan(t *testing.T) {
	plan := ReplacementPlan{Replaces: &protocol.Replacement{}, made: true}
	for err, want := range map[error]bool{endpoint.ErrUnavailable: true, &endpoint.QueueFullError{}: false} {
		if got := plan.outdated(protocol.Stored{}, err); got != want {
			t.Errorf("after %T: got %v, want %v", err, got, want)
		}
	}
}
