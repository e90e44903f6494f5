package jobs

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/jobjson"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/redact"
	"github.com/workpulling/workpulling/runtime/transport"
)

const handlersText = "no mailbox for ann@example.com"

func TestOnlyTheTextOfAnothersJobIsReviewed(t *testing.T) {
	producer := producerWith(t, storedJob{"a", "ann", 0})
	for name, c := range map[string]struct {
		caller, reason, want string
		reviews              []string
	}{
		"the owner":       {"ann", handlersText, handlersText, nil},
		"a repeater":      {"bob", handlersText, redact.Notice, []string{transport.VerbReadPayload, transport.VerbRead}},
		"nothing to hide": {"bob", "the handler answered 500", "the handler answered 500", nil},
	} {
		var reviews []string
		caller := Caller{Subject: c.caller, admittedBy: transport.VerbCreate}
		caller.identify = func(_ context.Context, verb string) (transport.Submitter, error) {
			reviews = append(reviews, verb)
			return transport.Submitter{}, &transport.Refusal{Label: transport.LabelForbidden}
		}
		got := Service{Producer: producer, Caller: caller}.DeadLetterReason(t.Context(), queue.JobRef{MessageID: "a", StoreSeq: 1}, c.reason)
		if got != c.want || !slices.Equal(reviews, c.reviews) {
			t.Errorf("%s: got %q after the reviews %v, want %q after %v", name, got, reviews, c.want, c.reviews)
		}
	}
}

func TestAnOutageDelaysAnAnswerOnceAndFailsOnlyAFilterByReason(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		for cached, want := range map[string]string{transport.VerbRead: handlersText, transport.VerbList: redact.Notice} {
			s := Service{Caller: Caller{identify: func(ctx context.Context, verb string) (transport.Submitter, error) {
				if verb == cached {
					return transport.Submitter{}, nil
				}
				<-ctx.Done()
				return transport.Submitter{}, ctx.Err()
			}}}
			letters := []jobjson.DeadLetter{{ID: "a", Sequence: 1, Reason: handlersText}}
			_, err := s.selectDeadLetters(t.Context(), DeadLetterFilter{Reason: "ann"}, slices.Clone(letters))
			if refused := errors.As(err, new(*transport.Refusal)); refused != (want == redact.Notice) {
				t.Errorf("with %s, the filter has the error %v", cached, err)
			}
			start := time.Now()
			_ = s.hideInDeadLetters(t.Context(), letters)
			if got, took := letters[0].Reason, time.Since(start); got != want || took != textReviewTimeout {
				t.Errorf("with %s: got %q after %s, want %q after %s", cached, got, took, want, textReviewTimeout)
			}
		}
	})
}

func TestTheOperatorGetsNoTextOfAHandler(t *testing.T) {
	reportWith := func(reason string) *pb.FlowStats {
		return &pb.FlowStats{
			KeyFailure: reason, DelayReason: reason, FailingJobReason: reason,
			StallMessage:    "pool p is paused until a trial job succeeds, because its latest jobs have all failed: " + reason,
			Workers:         []*pb.BoundWorker{{BrokenReason: reason}, {PauseReason: reason}},
			PausedRevisions: []*pb.PausedRevision{{Reason: reason}},
		}
	}
	for reason, want := range map[string]string{handlersText: redact.Notice, "the handler answered 500": "the handler answered 500"} {
		report := reportWith(reason)
		HideInReport(report)
		if diff := cmp.Diff(reportWith(want), report, protocmp.Transform()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", reason, diff)
		}
	}
}
