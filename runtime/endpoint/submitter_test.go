package endpoint

import (
	"errors"
	"slices"
	"testing"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// I-12: a submission that was begun in an earlier session waits for credit at the head of the line for as long as it takes. What is
// refused behind it leaves nothing, or a full flow would eat memory at the rate of its refusals.
func TestRefusedSubmissionsLeaveNothingInLine(t *testing.T) {
	p := NewProducer(ProducerOptions{Config: delivery.DefaultControllerConfig(), Log: logr.Discard(), Intake: delivery.SetIntake{Open: true}})
	p.controller = delivery.NewController(p.config, CryptoRandom{}) // it never loads, so it grants no credit
	waits := func() *submission {
		job := protocol.Job{MessageID: "id", Payload: []byte("payload")}
		return &submission{entry: Submission{Job: job, Reply: alone()}}
	}
	begun := waits()
	begun.token = 7
	p.submitter.waiting = append(p.submitter.waiting, begun)
	patient := waits()
	p.submitter.submit([]*submission{patient})
	longest := 0
	for range 10_000 {
		impatient := waits()
		p.submitter.submit([]*submission{impatient})
		p.submitter.withdraw(impatient)
		if answer := answerTo(impatient); !errors.Is(answer.Err, ErrUnavailable) {
			t.Fatalf("answered %+v", answer)
		}
		longest = max(longest, len(p.submitter.waiting))
	}
	if longest > 8 {
		t.Errorf("%d submissions in line", longest)
	}
	if len(p.submitter.waiting) < 2 || p.submitter.waiting[0] != begun || p.submitter.waiting[1] != patient {
		t.Errorf("those who wait lost their place: %v", p.submitter.waiting)
	}
}

// A receipt is its caller's: what the controller repeats, or says of the same job in another session, does not change it in the caller's hands.
func TestReceiptKeepsWhatItSaid(t *testing.T) {
	p := NewProducer(ProducerOptions{Config: delivery.DefaultControllerConfig(), Log: logr.Discard(), Intake: delivery.SetIntake{Open: true}})
	s := &submission{entry: Submission{Job: protocol.Job{MessageID: "id", Payload: []byte("payload")}, Reply: alone()}, token: 1}
	p.submitter.startSession("one")
	p.submitter.open[1] = s
	p.submitter.stored(&protocol.Stored{Session: "one", Token: 1, MessageID: "id", StoreSeq: 5, Verdict: protocol.StoredNew})
	receipt := answerTo(s).Receipt
	p.submitter.startSession("two")
	p.submitter.waiting, s.token = nil, 2
	p.submitter.open[2] = s
	p.submitter.stored(&protocol.Stored{Session: "two", Token: 2, MessageID: "id", StoreSeq: 5, Verdict: protocol.AlreadyStored})
	if receipt.Verdict != protocol.StoredNew || receipt.Session != "one" || receipt.Token != 1 {
		t.Errorf("the receipt says %+v now", receipt.Stored)
	}
	p.submitter.acknowledge(s)
	if len(p.submitter.open) != 0 {
		t.Error("the acknowledgement is not that of the session that lives")
	}
}

// alone is the place of a batch of one.
func alone() *batchReply {
	b := newBatch(1)
	b.open = 1
	return &b.replies[0]
}

func answerTo(s *submission) Answer {
	b := s.entry.Reply.(*batchReply).batch
	<-b.complete
	return b.answers[0]
}

// Who is not waited for is answered to nobody, and that counts as delivered; what came before is the caller's.
func TestAbandonedBatch(t *testing.T) {
	b := newBatch(3)
	b.open = 3
	first := Answer{Err: ErrSuspended}
	if b.replies[1].Answered(first) {
		t.Error("an answer counts as delivered before its caller has it")
	}
	b.abandon(ErrUnavailable)
	if !b.replies[0].Answered(Answer{Receipt: &Receipt{}}) {
		t.Error("an answer to nobody has to be acknowledged")
	}
	if want := []Answer{{Err: ErrUnavailable}, first, {Err: ErrUnavailable}}; !slices.Equal(b.answers, want) {
		t.Errorf("answers %+v", b.answers)
	}
}

// A Client may meet a producer of the first release on any stream, and that one ignores options.
func TestClientChecksCapabilitiesOnEveryStream(t *testing.T) {
	sb := NewClient(ClientOptions{}).submitter
	submit := func(headers map[string]string) *submission {
		entry := Submission{Job: protocol.Job{MessageID: "id", Headers: headers, Payload: []byte("x")}, Reply: alone()}
		s := entry.valid(checkRemote)
		sb.submit([]*submission{s})
		return s
	}
	unsupported := func(s *submission) bool {
		if !s.answered {
			return false
		}
		refused, ok := errors.AsType[*RefusedError](answerTo(s).Err)
		return ok && refused.Code == protocol.RefusedUnsupported
	}
	delayed := map[string]string{protocol.HeaderDelay: "90"}
	sb.receive(protocol.RequestNext{Session: "new", UpTo: 1, Capabilities: protocol.CanSchedule})
	sb.receive(protocol.RequestNext{Session: "new", UpTo: 2})
	sent := submit(delayed)
	if sent.token == 0 {
		t.Fatal("the job was not sent to a producer that schedules")
	}
	sb.startSession("")
	sb.receive(protocol.RequestNext{Session: "old", UpTo: 1})
	if !unsupported(sent) || !errors.Is(answerTo(sent).Err, ErrUnavailable) {
		t.Error("the job that may be stored is not both unsupported and unavailable")
	}
	if s := submit(delayed); !unsupported(s) || errors.Is(answerTo(s).Err, ErrUnavailable) {
		t.Error("a new job is not plainly unsupported")
	}
	if plain := submit(nil); plain.token != 1 {
		t.Errorf("a job without options has the token %d, want 1", plain.token)
	}
}

func TestAReceiptSaysWhetherItsJobWasResent(t *testing.T) {
	sb := NewClient(ClientOptions{}).submitter
	submit := func(id string) *submission {
		entry := Submission{Job: protocol.Job{MessageID: id, Payload: []byte("x")}, Reply: alone()}
		s := entry.valid(checkRemote)
		sb.submit([]*submission{s})
		return s
	}
	sb.receive(protocol.RequestNext{Session: "first", UpTo: 1})
	sent, withoutCredit := submit("sent"), submit("without credit")
	sb.receive(protocol.RequestNext{Session: "second", UpTo: 2})
	for s, want := range map[*submission]bool{sent: true, withoutCredit: false} {
		sb.receive(protocol.Stored{Session: "second", Token: s.token, Verdict: protocol.AlreadyDeadLettered})
		if got := answerTo(s).Receipt.Resent; got != want {
			t.Errorf("job %q: Resent is %v, want %v", s.entry.Job.MessageID, got, want)
		}
	}
}
