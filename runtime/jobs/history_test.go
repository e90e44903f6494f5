package jobs

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

// successWithInput returns a producer whose only job, a of ann, has succeeded with a log and an input.
func successWithInput(t *testing.T) *endpoint.Producer {
	parts := history.Parts{Log: history.Part{Data: []byte("end"), Size: 9}, Input: history.InputOf(nil, []byte("secret"))}
	ref := queue.JobRef{MessageID: "a", StoreSeq: 1}
	attempt := queue.Attempt{Number: 1, Outcome: protocol.Confirmed, Parts: parts}
	return producerAfter(t, queue.Batch{
		Stores:   []queue.StoreRequest{{Job: protocol.Job{MessageID: "a", Payload: []byte("x")}, Submitter: "ann"}},
		History:  []queue.JobAttempt{{JobRef: ref, Attempt: attempt}},
		Confirms: []queue.JobRef{ref},
	})
}

func TestALookUpShowsLogsOnlyWithTheRightAndNeverTheInput(t *testing.T) {
	for verb, want := range map[string]*jobjson.Log{transport.VerbGet: nil, transport.VerbReadPayload: {Text: "end", Size: 9, Cut: true}} {
		s := serviceFor(t, successWithInput(t), "ann", verb)
		job, err := s.LookUp(t.Context(), 0, "a")
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff([]any{want, want == nil, protocol.Output{}}, []any{job.Logs[0], job.Kept.Withheld, job.History[0].Output}); diff != "" {
			t.Errorf("%s (-want +got):\n%s", verb, diff)
		}
	}
}

func TestAMissingInputNamesItsCause(t *testing.T) {
	off := producerWith(t)
	on := producerWith(t)
	on.Reconfigure(delivery.ControllerConfig{History: history.Settings{Inputs: true}}.WithDefaults())
	testkit.Eventually(t, "the producer takes the setting", func() bool { return on.History().Inputs })
	for want, c := range map[string]struct {
		producer *endpoint.Producer
		job      Record
	}{
		"set spec.history.inputs": {off, Record{}},
		"has expired":             {on, Record{forgotten: true}},
		"off at the time":         {on, Record{}},
		"allowance":               {on, Record{input: history.Part{Loss: history.OverAllowance}}},
	} {
		c.job.Status = queue.StatusConfirmed
		if _, err := (Service{Producer: c.producer}).keptInput(t.Context(), c.job); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error %v lacks %q", err, want)
		}
	}
}
