package source

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// The model is a producer that refuses and restarts at random, and a broker that is slow to confirm.
func TestWindowKeepsOrderAndAcknowledgesInTurn(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := &window{strict: true}
		entries := map[string]*entry{}
		for i := range rapid.IntRange(1, 12).Draw(t, "messages") {
			e := newEntry("inbox", Message{ID: fmt.Sprint(i), Key: rapid.SampledFrom([]string{"", "a", "b"}).Draw(t, "key")}, 1)
			w.entries, entries[e.job.MessageID] = append(w.entries, e), e
		}
		all := slices.Clone(w.entries)
		invalid := rapid.SampledFrom(all).Draw(t, "invalid")
		stored, accepted := map[*entry]bool{}, map[*entry]bool{}
		var unanswered []protocol.Produced
		var unconfirmed []settlement
		session, upTo := 0, uint64(0)
		for step := 0; len(w.entries) > 0; step++ {
			if step > 500 {
				t.Fatalf("%d messages are stuck", len(w.entries))
			}
			fault := -1
			if step < 60 {
				fault = rapid.IntRange(0, 9).Draw(t, "fault")
			}
			if fault == 0 {
				session, upTo, unanswered = session+1, 0, nil
			}
			upTo++
			w.receive(protocol.RequestNext{Session: fmt.Sprint(session), UpTo: upTo})
			w.paused = w.paused && fault == 1
			for _, d := range w.takeDecided() {
				if d.aside != (d.entry == invalid) || d.aside == stored[d.entry] {
					t.Fatalf("message %s is settled wrongly: %+v", d.entry.message.ID, d)
				}
				unconfirmed = append(unconfirmed, d)
			}
			for _, message := range sent(w) {
				switch m := message.(type) {
				case protocol.Produced:
					unanswered = append(unanswered, m)
				case protocol.StoredAck:
					if accepted[entries[m.MessageID]] = true; !entries[m.MessageID].settled {
						t.Fatalf("StoredAck for %s came before the broker's confirmation", m.MessageID)
					}
				}
			}
			if len(unconfirmed) > 0 && fault < 5 {
				unconfirmed[0].entry.settled, unconfirmed = true, unconfirmed[1:]
			}
			if len(unanswered) == 0 || fault > 7 {
				continue
			}
			m, e := unanswered[0], entries[unanswered[0].Job.MessageID]
			unanswered = unanswered[1:]
			code := map[int]protocol.RefusalCode{2: protocol.RefusedQueueFull, 3: protocol.RefusedSuspended}[fault]
			if e == invalid {
				code = protocol.RefusedInvalid
			}
			if code != "" {
				w.receive(protocol.Refused{Session: m.Session, Token: m.Token, Code: code, Reason: "refused"})
				continue
			}
			for _, earlier := range all[:slices.Index(all, e)] {
				if e.key != "" && earlier.key == e.key && !stored[earlier] && !earlier.settled {
					t.Fatalf("message %s is stored before %s", e.message.ID, earlier.message.ID)
				}
			}
			stored[e] = true
			w.receive(protocol.Stored{Session: m.Session, Token: m.Token, Verdict: protocol.StoredNew})
		}
		if len(accepted) != len(all)-1 {
			t.Fatalf("%d of %d messages got a StoredAck", len(accepted), len(all)-1)
		}
	})
}

func TestWindowSetsAKeyAsideBetweenReceives(t *testing.T) {
	of := func(key, body string) *entry {
		return newEntry("inbox", Message{Key: key, HoldsKey: true, Body: []byte(body)}, 1)
	}
	bad, healthy := of("a", "large"), of("b", "1")
	w := &window{strict: true, receiving: true, entries: []*entry{bad, of("a", "2"), healthy}}
	w.receive(protocol.RequestNext{Session: "s", UpTo: 9})
	if len(w.takeDecided()) != 0 || len(sent(w)) != 1 {
		t.Fatal("during a Receive, only the healthy key may advance")
	}
	w.receiving, w.entries = false, append(w.entries, of("a", "3"))
	if w.mayReceive() || len(w.takeDecided()) != 1 || w.mayReceive() {
		t.Fatal("the message must be set aside before the next Receive")
	}
	bad.settled = true
	if out := sent(w); len(out) != 0 || !slices.Equal(w.entries, []*entry{healthy}) || !w.mayReceive() {
		t.Errorf("sent %v and kept %d entries, want to go on with only the healthy one", out, len(w.entries))
	}
}

func TestWindowRenamesAJobWhoseIDIsTaken(t *testing.T) {
	w := &window{entries: []*entry{newEntry("inbox", Message{ID: "1"}, 1)}}
	w.receive(protocol.RequestNext{Session: "s", UpTo: 2})
	first := sent(w)[0].(protocol.Produced)
	w.receive(protocol.Stored{Session: "s", Token: first.Token, Verdict: protocol.BodyMismatch})
	if decided := w.takeDecided(); len(decided) > 0 {
		t.Fatal("the message was acknowledged, but is not stored")
	}
	if again := sent(w)[1].(protocol.Produced); again.Job.MessageID == first.Job.MessageID {
		t.Errorf("the job was submitted as %s again", again.Job.MessageID)
	}
}

func sent(w *window) []protocol.FromProducer {
	out, _ := w.send()
	return out
}

func TestWindowSubmitsUniqueJobsInTheOrderOfTheirNameAndKey(t *testing.T) {
	w := &window{strict: true}
	for i, m := range []struct {
		key  string
		name protocol.KeyHash
	}{{"", 1}, {"", 1}, {"a", 2}, {"a", 0}, {"a", 3}} {
		e := newEntry("inbox", Message{AppKey: fmt.Sprint(i), Key: m.key}, 1)
		e.unique = m.name
		w.entries = append(w.entries, e)
	}
	w.receive(protocol.RequestNext{Session: "s", UpTo: 9})
	var rounds []string
	for _, answer := range []error{errors.New("unavailable"), nil, nil, nil} {
		w.paused = false
		out, calls := w.send()
		var ids string
		for _, e := range calls {
			ids += e.job.MessageID
			w.called(e, answer)
			e.settled = e.stored
		}
		for _, message := range out {
			m := message.(protocol.Produced)
			ids += m.Job.MessageID
			w.receive(protocol.Stored{Session: "s", Token: m.Token, Verdict: protocol.StoredNew})
		}
		rounds = append(rounds, ids)
	}
	if diff := cmp.Diff([]string{"02", "02", "13", "4"}, rounds); diff != "" {
		t.Error(diff)
	}
}
