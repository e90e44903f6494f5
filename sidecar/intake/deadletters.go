package intake

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"

	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/queue"
)

// defaultBulk is how many dead letters one request redrives or drops by default.
const defaultBulk = 1000

func listDeadLetters(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	after, limit, err := pageOf(r, jobs.DefaultPage, jobs.MaxPage)
	if err != nil {
		return err
	}
	filter, _, err := deadLetterFilterOf(r.URL.Query())
	if err != nil {
		return err
	}
	letters, next, err := s.DeadLetters(r.Context(), filter, after, limit)
	if err == nil && filter.Type == "" {
		err = s.AddTypes(r.Context(), letters)
	}
	if err != nil {
		return err
	}
	writePage(w, letters, next, func(l jobjson.DeadLetter) jobjson.DeadLetter { return l })
	return nil
}

// findDeadLetter returns the dead letter that the path names by its sequence.
func findDeadLetter(r *http.Request, s jobs.Service) (jobjson.DeadLetter, error) {
	seq, err := sequenceOf(r)
	if err != nil {
		return jobjson.DeadLetter{}, err
	}
	letter, err := s.FindDeadLetter(r.Context(), seq)
	if err != nil {
		return jobjson.DeadLetter{}, err
	}
	return letter, checkIdentity(r, jobs.RefOf(letter))
}

func showDeadLetter(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	letter, err := findDeadLetter(r, s)
	if err != nil {
		return err
	}
	letter, err = s.DescribeDeadLetter(r.Context(), letter)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, typeJSON, letter)
	return nil
}

func (i *Intake) readDeadLetterPayload(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	letter, err := findDeadLetter(r, s)
	if err != nil {
		return err
	}
	job, err := s.DeadLetterPayload(r.Context(), letter)
	if err != nil {
		return err
	}
	return i.whileHeld(job.Payload, func() { writePayload(w, job, fmt.Sprint("dead-letter-", letter.Sequence)) })
}

// decideOne applies a decision to the dead letter that the path names.
func (i *Intake) decideOne(decision jobs.Decision) action {
	return i.onJobs(func(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
		letter, err := findDeadLetter(r, s)
		if err != nil {
			return err
		}
		return decide(w, r, s, decision, jobs.RefOf(letter))
	})
}

func decide(w http.ResponseWriter, r *http.Request, s jobs.Service, decision jobs.Decision, ref queue.JobRef) error {
	reason, err := reasonOf(w, r)
	if err != nil {
		return err
	}
	if err := s.Decide(r.Context(), decision, ref, reason); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// decideMany applies a decision to one page of matching dead letters. A redriven job that fails again
// keeps its sequence, so a caller that continues at next meets no job twice.
func (i *Intake) decideMany(decision jobs.Decision) action {
	return i.onJobs(func(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
		filter, explicit, err := deadLetterFilterOf(r.URL.Query())
		if err != nil {
			return err
		}
		if !explicit {
			return malformed("which ones? Say all=true, or choose by reason, id, type, from and to")
		}
		after, limit, err := pageOf(r, defaultBulk, jobs.MaxScan)
		if err != nil {
			return err
		}
		reason, err := reasonOf(w, r)
		if err != nil {
			return err
		}
		extendDeadline(w, 2*i.options.StoreTimeout)
		letters, next, err := s.FindDeadLetters(r.Context(), filter, after, limit)
		if err != nil {
			return err
		}
		out, err := s.DecideMany(r.Context(), decision, jobs.RefsOf(letters), reason, i.options.StoreTimeout)
		if refusal, ok := errors.AsType[*jobs.Error](err); ok {
			refusal.Text = fmt.Sprintf("%d were decided, and then one was refused: %s", out.Done, refusal.Text)
			return refusal
		}
		if err != nil {
			return kindUnavailable.because(fmt.Sprintf("%d were decided, and then the queue did not answer in time. Repeat the request, which is safe.",
				out.Done)).after(unavailablePause)
		}
		out.Next = cmp.Or(out.Next, next)
		writeJSON(w, http.StatusOK, typeJSON, out)
		return nil
	})
}
