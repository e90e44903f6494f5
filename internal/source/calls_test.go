package source

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/jobid"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
)

func windowOf(messages ...Message) *window {
	w := &window{}
	for i, m := range messages {
		m.ID, m.Body = fmt.Sprint(i), []byte("1")
		w.entries = append(w.entries, newEntry("inbox", m, 1))
	}
	w.receive(protocol.RequestNext{Session: "s", UpTo: 99})
	return w
}

// succeed answers what the window sends, and returns the ids of those messages.
func succeed(w *window) (ids string) {
	out, calls := w.send()
	for _, message := range out {
		if m, ok := message.(protocol.Produced); ok {
			ids += w.byToken[m.Token].message.ID
			w.receive(protocol.Stored{Session: m.Session, Token: m.Token, Verdict: protocol.StoredNew})
		}
	}
	for _, e := range calls {
		ids += e.message.ID
		w.called(e, nil)
	}
	return ids
}

func TestWindowWaitsUntilTheBrokerForgetsTheEarlierRowOfAnIDOrName(t *testing.T) {
	long := strings.Repeat("a", 300)
	w := windowOf(
		Message{AppKey: long}, Message{AppKey: jobid.OfApp(long), Action: Cancel}, Message{AppKey: long, Action: Replace},
		Message{AppKey: "other"}, Message{AppKey: "draft"}, Message{AppKey: "final"},
	)
	w.entries[4].unique, w.entries[5].unique = 7, 7
	var rounds []string
	for range 3 {
		rounds = append(rounds, succeed(w), succeed(w))
		for _, d := range w.takeDecided() {
			d.entry.settled = true
		}
	}
	if diff := cmp.Diff([]string{"034", "", "15", "", "2", ""}, rounds); diff != "" {
		t.Error(diff)
	}
}

func TestWindowSetsARowOfAnEndedJobAside(t *testing.T) {
	for name, c := range map[string]struct {
		message          Message
		wasStored, aside bool
	}{
		"a row":                       {message: Message{AppKey: "a"}, aside: true},
		"a row that it has stored":    {message: Message{AppKey: "a"}, wasStored: true},
		"the repeat of a broker's id": {},
	} {
		t.Run(name, func(t *testing.T) {
			w := windowOf(c.message)
			if c.wasStored {
				succeed(w)
				w.receive(protocol.RequestNext{Session: "next", UpTo: 9})
			}
			m := sent(w)[0].(protocol.Produced)
			w.receive(protocol.Stored{Session: m.Session, Token: m.Token, Verdict: protocol.AlreadyDeadLettered})
			if d := w.takeDecided()[0]; d.aside != c.aside || d.entry.message.Conflict != c.aside {
				t.Errorf("set aside: %t, without another try: %t; want %t", d.aside, d.entry.message.Conflict, c.aside)
			}
		})
	}
}

func TestWindowChecksTheRepeatOfAnUnfinishedJob(t *testing.T) {
	for _, abandoned := range []bool{false, true} {
		w := windowOf(Message{AppKey: "a"})
		m := sent(w)[0].(protocol.Produced)
		w.receive(protocol.Stored{Session: m.Session, Token: m.Token, Verdict: protocol.AlreadyStored})
		for _, answer := range []error{jobs.ErrRefused, nil} {
			w.resume()
			_, calls := w.send()
			if len(calls) != 1 || len(w.takeDecided()) != 0 {
				t.Fatalf("the row has %d calls, or is decided without one", len(calls))
			}
			w.checked(calls[0], abandoned, answer)
		}
		d := w.takeDecided()[0]
		d.entry.settled = true
		if acks := sent(w); d.aside != abandoned || len(acks) != 1 || len(w.entries) != 0 {
			t.Errorf("abandoned: %t, but set aside: %t, with %v and %d entries left", abandoned, d.aside, acks, len(w.entries))
		}
	}
}

func TestWindowTakesTheAnswerToAnAction(t *testing.T) {
	type outcome struct{ Stored, Aside, Conflict, Paused bool }
	for name, c := range map[string]struct {
		action Action
		answer error
		want   outcome
	}{
		"a cancellation":                {Cancel, nil, outcome{Stored: true}},
		"cancelling another's job":      {Cancel, protocol.ErrInvalid, outcome{Aside: true, Conflict: true}},
		"a source whose token is stale": {Cancel, jobs.ErrRefused, outcome{Paused: true}},
		"replacing a started job":       {Replace, &jobs.Error{Problem: jobs.Mismatch}, outcome{Aside: true, Conflict: true}},
		"an invalid replacement":        {Replace, protocol.ErrInvalid, outcome{Aside: true}},
		"replacing in a full flow":      {Replace, &jobs.Error{Problem: jobs.NoCredit}, outcome{Paused: true}},
	} {
		t.Run(name, func(t *testing.T) {
			w := windowOf(Message{AppKey: "a", Action: c.action})
			_, calls := w.send()
			e := calls[0]
			w.called(e, c.answer)
			if diff := cmp.Diff(c.want, outcome{e.stored, e.invalid != "", e.message.Conflict, w.paused}); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestAReplacementWaitsAloneForTheEndOfACancelledJob(t *testing.T) {
	w := windowOf(Message{AppKey: "a", Action: Replace})
	e := w.entries[0]
	for try := range maxPostponements + 1 {
		w.resume()
		if _, calls := w.send(); len(calls) != 1 {
			t.Fatalf("try %d makes %d calls", try, len(calls))
		}
		w.called(e, &jobs.Error{Problem: jobs.NotFinished, Text: "it is being cancelled"})
		if w.awaitsResumption() != (try < maxPostponements) {
			t.Fatalf("after try %d, the window awaits a resumption: %t", try, w.awaitsResumption())
		}
		w.entries = append(w.entries, newEntry("inbox", Message{ID: "other", AppKey: fmt.Sprint(try), Body: []byte("1")}, 1))
		if ids := succeed(w); ids != "other" {
			t.Fatalf("after try %d, the window sends %q", try, ids)
		}
	}
	if e.invalid == "" || e.message.Conflict {
		t.Errorf("the row must be set aside for a later try: %+v", e)
	}
}
