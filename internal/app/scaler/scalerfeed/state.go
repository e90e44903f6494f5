package scalerfeed

import (
	"fmt"
	"time"

	"github.com/workpulling/workpulling/internal/scaling/autoscale"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// state is what a client has been told.
type state struct {
	// heard is when the last message came; zero before the first.
	heard time.Time
	held  map[autoscale.Subject]number
}

// number is what is held of one subject.
type number struct {
	autoscale.Numbers

	// kept is when a leader that is not followed any more stood by it last; zero where it is that of the leader that is followed.
	kept time.Time
}

// take takes in the messages of one moment, and says whether any number may be another now.
func (s *state) take(moment []*protocolv1.ScaleMetricsUpdate, now time.Time) (news bool) {
	before := s.held
	if moment[0].Full {
		s.held = make(map[autoscale.Subject]number, len(before))
		news = true
	}
	for _, update := range moment {
		for _, m := range update.Subjects {
			subject, numbers := decode(m)
			old, found := before[subject]
			s.held[subject] = s.heir(old, found, numbers)
			news = true
		}
		for _, m := range update.Gone {
			subject, _ := decode(m)
			delete(s.held, subject)
			news = true
		}
	}
	s.heard = now
	return news
}

// heir is what is held after the numbers came: they, or what an earlier leader knew of the same object where the leader has only not heard of
// it yet.
func (s *state) heir(old number, found bool, numbers autoscale.Numbers) number {
	if !found || !numbers.Unheard || old.Unknown != "" || old.UID != numbers.UID {
		return number{Numbers: numbers}
	}
	if old.kept.IsZero() {
		old.kept = s.heard
	}
	return old
}

// lose notes that nobody stands by what is held any more.
func (s *state) lose() {
	for subject, n := range s.held {
		if n.kept.IsZero() {
			n.kept = s.heard
			s.held[subject] = n
		}
	}
}

// value returns a number that somebody has stood by not longer than maxAge ago. Its error says the same for as long as its cause lasts: it becomes
// a part of the status of an autoscaler, which is written whenever it changes, and of Events, which are told apart by their text.
func (s *state) value(subject autoscale.Subject, metric autoscale.Metric, now time.Time, maxAge time.Duration) (int64, error) {
	unknown := func(why string) (int64, error) {
		return 0, &autoscale.UnknownError{Subject: subject, Metric: metric, Why: why}
	}
	if s.heard.IsZero() {
		return unknown("the operator's leader has not been reached yet")
	}
	n, found := s.held[subject]
	at := n.kept
	if at.IsZero() {
		at = s.heard
	}
	switch age := now.Sub(at); {
	case now.Sub(s.heard) > maxAge:
		return unknown(fmt.Sprintf("the operator's leader has not been heard for more than %s", maxAge))
	case !found:
		return autoscale.Snapshot{}.Value(subject, metric)
	case n.Unknown == "" && age > maxAge:
		return unknown(fmt.Sprintf("it was last known more than %s ago, and the operator's leader has not heard of it since", maxAge))
	}
	return n.Value(subject, metric)
}
