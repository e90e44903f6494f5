package delivery

import (
	"math"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// featureRig is a groupRig with one flow, f, whose controller has every capability.
type featureRig struct{ *groupRig }

func newFeatureRig(t *testing.T, slots int) featureRig {
	r := newGroupRig(t, concurrency(slots), "f")
	r.flows["f"].capabilities = protocol.AllCapabilities
	return featureRig{r.up("f")}
}

// give delivers a job with a ticket, and otherwise as d says.
func (r featureRig) give(id string, d protocol.Delivery) {
	f := r.flows["f"]
	f.sent++
	d.WorkerSeq, d.StoreSeq, d.Attempt, d.Ticket, d.Job = f.sent, f.sent, 1, protocol.Ticket{1}, newJob(id)
	r.hear("f", protocol.SequencedMessage{BindingID: f.binding, Deliveries: []protocol.Delivery{d}})
}

func (r featureRig) answer(id string, done HandlerDone) {
	done.Run = r.running[id].Run
	delete(r.running, id)
	r.step(done)
	r.advance(5 * time.Millisecond)
}

func (r featureRig) cancel(seqs ...int64) {
	r.hear("f", protocol.CancelJobs{BindingID: r.flows["f"].binding, WorkerSeqs: seqs})
}

func (r featureRig) hangUp() { r.step(Disconnected{Conn: r.flows["f"].conn}) }

func (r featureRig) want(what string, want, got any) {
	r.t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		r.t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

// takeSaid returns the messages of one type that the worker has sent, and forgets all.
func takeSaid[M protocol.FromWorker](r featureRig) (messages []M) {
	for _, message := range r.flows["f"].said {
		if m, ok := message.(M); ok {
			messages = append(messages, m)
		}
	}
	r.flows["f"].said = nil
	return messages
}

func TestConsumerHandsBackACancelledJobOutOfOrder(t *testing.T) {
	r := newFeatureRig(t, 1)
	r.deliver("f", "a", "b", "c")
	r.cancel(2, 9, -1)
	r.finish("a")
	r.want("starts", []string{"f/a", "f/c"}, r.order)
	r.want("outcomes", []string{"b handed-back", "a confirmed"}, r.outcomes("f"))
	r.want("notified", 0, len(r.notified))
}

func TestConsumerSettlesACancelledJobWithItsHandlersOutcome(t *testing.T) {
	r := newFeatureRig(t, 3)
	r.deliver("f", "succeeds", "closes", "ignores")
	r.cancel(1, 2, 3)
	r.cancel(1, 2, 3)
	r.want("each handler is told once", []RunID{1, 2, 3}, r.notified)
	r.finish("succeeds")
	r.answer("closes", HandlerDone{Outcome: protocol.Nacked, Interrupted: true})
	r.want("a closed connection looks like a crash", false, r.flows["f"].acks[1].Interrupted)
	r.takeOver("f", 2)
	r.step(ExtendTimeout{Run: 3, By: time.Hour})
	r.beat(time.Minute+time.Second, "f")
	r.want("outcomes", []string{"succeeds confirmed", "closes nacked", "ignores abandoned"}, r.outcomes("f")[:3])
	r.want("hung", 1, r.group.Status(r.now).Hung)
}

func TestConsumerNeverStartsAJobPastItsTime(t *testing.T) {
	r := newFeatureRig(t, 1)
	r.give("long", protocol.Delivery{StartWithin: time.Millisecond})
	r.give("first", protocol.Delivery{StartWithin: time.Second})
	r.give("between scans", protocol.Delivery{StartWithin: time.Second + 20*time.Millisecond})
	r.give("patient", protocol.Delivery{StartWithin: math.MaxInt64})
	r.advance(time.Second - 1)
	r.want("before the time", 0, len(r.outcomes("f")))
	r.advance(30 * time.Millisecond)
	r.want("while the slot is taken", []string{"first handed-back"}, r.outcomes("f"))
	r.finish("long")
	r.want("starts", []string{"f/long", "f/patient"}, r.order)
	r.want("outcomes", []string{"first handed-back", "long confirmed", "between scans handed-back"}, r.outcomes("f"))
}

func TestSettlementHasTheDurationAndTheOutputWithinItsLimit(t *testing.T) {
	type output = protocol.Output
	four := []byte("1234")
	for name, c := range map[string]struct {
		limit      int
		outcome    protocol.Outcome
		said, want *output
	}{
		"result":             {4, protocol.Confirmed, &output{Body: four}, &output{Body: four, Size: 4}},
		"oversized result":   {3, protocol.Confirmed, &output{Body: four}, &output{Size: 4}},
		"no answer":          {4, protocol.Confirmed, nil, &output{}},
		"results are off":    {0, protocol.Confirmed, &output{Body: four}, nil},
		"failure":            {0, protocol.Nacked, &output{Body: make([]byte, 2000)}, &output{Body: make([]byte, 1024), Size: 2000}},
		"unanswered failure": {4, protocol.Nacked, nil, nil},
	} {
		r := newFeatureRig(t, 1)
		r.give("a", protocol.Delivery{MaxResultBytes: c.limit})
		r.advance(time.Second)
		r.answer("a", HandlerDone{Outcome: c.outcome, Output: c.said})
		want := protocol.Settlement{WorkerSeq: 1, MessageID: "a", Attempt: 1, Outcome: c.outcome, Duration: time.Second, Output: c.want}
		r.want(name, []protocol.Settlement{want}, r.flows["f"].acks)
	}
}

// finishLargest delivers jobs and ends each that starts with the largest result.
func (r featureRig) finishLargest(ids ...string) {
	largest := &protocol.Output{Body: make([]byte, protocol.MaxResultBytes)}
	for _, id := range ids {
		r.give(id, protocol.Delivery{MaxResultBytes: protocol.MaxResultBytes})
		if _, ok := r.running[id]; ok {
			r.answer(id, HandlerDone{Outcome: protocol.Confirmed, Output: largest})
		}
	}
}

func TestResultsThatAreNotTakenOverStopStarts(t *testing.T) {
	r := newFeatureRig(t, 1)
	r.finishLargest("a", "b", "c", "d", "e")
	r.want("starts with 32 MiB held", 4, len(r.order))
	r.takeOver("f", 1)
	r.want("starts afterwards", 5, len(r.order))
}

func TestEveryResultSurvivesTheLossOfItsBinding(t *testing.T) {
	r := newFeatureRig(t, 1)
	r.finishLargest("a", "b", "c")
	type claim struct {
		ID    string
		State protocol.ClaimState
		Bytes int
	}
	claims := func() (got []claim) {
		registrations := takeSaid[protocol.RegisterConsumer](r)
		for _, c := range registrations[len(registrations)-1].Claims {
			got = append(got, claim{ID: c.MessageID, State: c.State})
			if c.Output != nil {
				got[len(got)-1].Bytes = len(c.Output.Body)
			}
		}
		return got
	}
	r.hangUp()
	r.connect("f")
	r.want("claims that fit one frame", []claim{
		{"a", protocol.ClaimConfirmed, protocol.MaxResultBytes}, {"b", protocol.ClaimRunning, 0}, {"c", protocol.ClaimRunning, 0},
	}, claims())

	r.flows["f"].acks = nil
	r.bind("f", "second", 1, protocol.Adopted{WorkerSeq: 1, StoreSeq: 2, MessageID: "b", Attempt: 1, Ticket: protocol.Ticket{1}})
	r.want("the adopted job", []string{"b confirmed"}, r.outcomes("f"))
	r.want("its result", protocol.MaxResultBytes, len(r.flows["f"].acks[0].Output.Body))
	r.takeOver("f", 1)
	r.hear("f", protocol.ClaimsEnded{BindingID: "second", Ended: []protocol.ClaimRef{{MessageID: "a", StoreSeq: 1}}})
	r.want("unsettled, so that a drain waits", 1, r.group.Status(r.now).Unsettled)
	r.beat(2*time.Second, "f")
	r.want("the job that was not adopted", []claim{{"c", protocol.ClaimConfirmed, protocol.MaxResultBytes}}, claims())
	r.want("starts", 3, len(r.order))
}

func TestProgressIsCoalescedAndRepeatedAfterAnAdoption(t *testing.T) {
	r := newFeatureRig(t, 1)
	r.give("a", protocol.Delivery{})
	reported := func() (got [][2]int) {
		for _, m := range takeSaid[protocol.JobReport](r) {
			got = append(got, [2]int{int(m.WorkerSeq), int(m.Progress.Percent)})
		}
		return got
	}
	for percent := range 50 {
		r.step(HandlerProgress{Run: 1, Progress: protocol.Progress{Percent: float64(percent)}})
	}
	r.beat(3*time.Second, "f")
	r.want("the first and the latest", [][2]int{{1, 0}, {1, 49}}, reported())
	r.hangUp()
	r.connect("f")
	r.bind("f", "second", 7, protocol.Adopted{WorkerSeq: 7, StoreSeq: 1, MessageID: "a", Attempt: 1})
	r.want("in the new binding", [][2]int{{7, 49}}, reported())
}

func TestExtensionMovesTheTimeoutOnlyForward(t *testing.T) {
	r := newFeatureRig(t, 1)
	r.deliver("f", "a")
	r.beat(30*time.Second, "f")
	r.step(ExtendTimeout{Run: 1, By: time.Minute})
	r.step(ExtendTimeout{Run: 1, By: time.Second})
	r.beat(59*time.Second, "f")
	r.want("abandoned early", 0, r.cancels)
	r.beat(2*time.Second, "f")
	r.want("reason", "the handler ran past its timeout of 1m30s", r.flows["f"].acks[0].Reason)
}

func TestCheckpointIsAlwaysAnswered(t *testing.T) {
	save := func(r featureRig) { r.step(SaveCheckpoint{Run: 1, Data: []byte("state")}) }
	ack := func(r featureRig, id uint64, code protocol.RefusalCode) {
		r.hear("f", protocol.CheckpointAck{BindingID: r.flows["f"].binding, CheckpointID: id, Code: code})
	}
	adopted := protocol.Adopted{WorkerSeq: 1, StoreSeq: 1, MessageID: "a", Attempt: 1}
	for name, c := range map[string]struct {
		play func(featureRig)
		sent []uint64
		want protocol.RefusalCode
	}{
		"repeated until stored": {func(r featureRig) { save(r); r.beat(3*time.Second, "f"); ack(r, 1, ""); ack(r, 1, "") }, []uint64{1, 1}, ""},
		"refused":               {func(r featureRig) { save(r); ack(r, 1, protocol.RefusedQueueFull) }, []uint64{1}, protocol.RefusedQueueFull},
		"replaced":              {func(r featureRig) { save(r); save(r); ack(r, 1, protocol.RefusedQueueFull); ack(r, 2, "") }, []uint64{1, 2}, ""},
		"adopted":               {func(r featureRig) { r.hangUp(); save(r); r.connect("f"); r.bind("f", "2", 1, adopted); ack(r, 1, "") }, []uint64{1}, ""},
		"not adopted":           {func(r featureRig) { r.hangUp(); save(r); r.connect("f"); r.bind("f", "2", 1) }, nil, protocol.RefusedFenced},
		"no producer":           {func(r featureRig) { r.hangUp(); save(r); r.advance(checkpointTimeout) }, nil, protocol.RefusedUnavailable},
		"abandoned before":      {func(r featureRig) { r.beat(time.Minute, "f"); save(r) }, nil, protocol.RefusedFenced},
		"abandoned meanwhile":   {func(r featureRig) { r.beat(59*time.Second, "f"); save(r); r.beat(time.Second, "f") }, []uint64{1}, protocol.RefusedFenced},
		"ended":                 {func(r featureRig) { r.finish("a"); save(r) }, nil, protocol.RefusedFenced},
		"producer of the first release": {func(r featureRig) {
			r.flows["f"].capabilities = 0
			r.connect("f")
			r.bind("f", "2", 1, adopted)
			r.step(HandlerProgress{Run: 1})
			save(r)
		}, nil, protocol.RefusedUnsupported},
	} {
		r := newFeatureRig(t, 1)
		r.give("a", protocol.Delivery{})
		c.play(r)
		r.beat(5*time.Second, "f")
		var sent []uint64
		for _, m := range takeSaid[protocol.JobReport](r) {
			sent = append(sent, m.CheckpointID)
		}
		r.want(name+": sent", c.sent, sent)
		r.want(name+": answers", []protocol.RefusalCode{c.want}, r.answers)
	}
}

func TestProgressKeepsOmittedMembers(t *testing.T) {
	r := newFeatureRig(t, 1)
	r.deliver("f", "a")
	for _, ev := range []HandlerProgress{
		{Progress: protocol.Progress{Percent: 40}, KeepMessage: true},
		{Progress: protocol.Progress{Message: "frames"}, KeepPercent: true},
		{KeepMessage: true},
	} {
		ev.Run = r.running["a"].Run
		r.step(ev)
		r.advance(progressInterval)
	}
	var got []protocol.Progress
	for _, report := range takeSaid[protocol.JobReport](r) {
		got = append(got, *report.Progress)
	}
	r.want("reports", []protocol.Progress{{Percent: 40}, {Percent: 40, Message: "frames"}, {Message: "frames"}}, got)
}
