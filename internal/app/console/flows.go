package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"

	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/overview"
	"github.com/workpulling/workpulling/internal/kube/access"
)

const (
	maxWorkers = 60
	maxKeys    = 8
	// maxSlotMarks is the most marks that a worker's slots are drawn with.
	maxSlotMarks = 32
)

func (s *Server) flowsView(r *http.Request) (string, any) {
	return "flows", cached(r.Context(), s.cache, cacheKey{kind: "flows"}, lookup, func(ctx context.Context) ([]client.Status, error) {
		flows, err := overview.Flows(ctx, s.client)
		for i := range flows {
			s.completeRemedy(&flows[i].Diagnosis)
		}
		return flows, err
	})
}

func (s *Server) completeRemedy(d *client.Diagnosis) {
	if s.Hint != nil {
		d.Remedy = s.Hint(d.Remedy)
	}
}

// flowPage is what all pages of a flow show above their own content.
type flowPage struct {
	Flow string
	// Tab is the path of the current tab.
	Tab    string
	Status answer[flowStatus]
	Denied denials
	// Standalone is set for a run on this machine, which forgets a suspension when it ends.
	Standalone bool
	// Sought is the text of the search that has led to the page.
	Sought string
}

// denials say why the reader lacks each of the client.Rights, and are empty for the others.
type denials struct{ Submit, Manage, Suspend string }

// denialsOf denies nothing while the rights are unknown, because a refusal explains itself.
func denialsOf(rights answer[client.Rights]) (d denials) {
	if rights.Err != nil {
		return d
	}
	if !rights.Value.Submit {
		d.Submit = "This needs the role " + access.Submitter.Name() + " or " + access.Admin.Name() + "."
	}
	if !rights.Value.Manage {
		d.Manage = "This needs the role " + access.Admin.Name() + "."
	}
	if !rights.Value.Suspend {
		d.Suspend = "This needs the right to patch the flow, which the role " + access.Admin.Name() + " has."
	}
	return d
}

// Count returns how many jobs have a state, or 0 if the flow does not count them.
func (p flowPage) Count(state string) int64 {
	c := ptr.Deref(p.Status.Value.Counts, client.Counts{})
	return map[string]int64{
		"stored": c.Running + c.Waiting(), "running": c.Running, "runnable": c.Runnable, "blocked": c.Blocked,
		"scheduled": c.Scheduled, "retrying": c.Retrying, "dead-lettered": c.DeadLetters,
	}[state]
}

type flowStatus struct {
	client.Status
	samples []sample
}

func (s *Server) flowPage(r *http.Request, tab string) flowPage {
	name := r.PathValue("flow")
	status := cached(r.Context(), s.cache, cacheKey{flow: name, kind: "status"}, lookup, func(ctx context.Context) (flowStatus, error) {
		status, err := s.client.Flow(name).Status(ctx)
		s.completeRemedy(&status.Diagnosis)
		for i := range status.OtherProblems {
			s.completeRemedy(&status.OtherProblems[i])
		}
		if errors.Is(err, client.ErrNotFound) && status.Diagnosis.Cause != "" {
			err = &client.Error{Kind: client.ErrNotFound, Message: status.Diagnosis.String()}
		}
		if err != nil {
			return flowStatus{}, err
		}
		return flowStatus{status, s.history.record(status)}, nil
	})
	rights := cached(r.Context(), s.cache, cacheKey{flow: name, kind: "rights"}, review, s.client.Flow(name).Rights)
	return flowPage{Flow: name, Tab: tab, Status: status, Denied: denialsOf(rights), Standalone: s.client.Standalone(), Sought: r.URL.Query().Get("text")}
}

type overviewPage struct {
	flowPage
	Rates  *client.Rates
	Charts []chart
	// Workers leaves out OtherWorkers, which are the least interesting.
	Workers              []client.Worker
	OtherWorkers         int
	Busy, Idle, Draining int
	Keys                 answer[[]client.Key]
}

func (s *Server) overviewView(r *http.Request) (string, any) {
	page := overviewPage{flowPage: s.flowPage(r, "")}
	if page.Status.Err != nil {
		return "overview", page
	}
	status := page.Status.Value
	page.Rates, page.Charts = recentRates(status.samples), chartsOf(status.samples)
	if status.Live != nil {
		page.addWorkers(status.Live.Workers)
		page.Keys = cached(r.Context(), s.cache, cacheKey{flow: page.Flow, kind: "keys"}, scan, func(ctx context.Context) ([]client.Key, error) {
			return s.client.Flow(page.Flow).Keys(ctx, maxKeys)
		})
	}
	return "overview", page
}

// addWorkers counts the slots and lists the workers by name. If there are too many, it prefers those
// that drain or are disconnected.
func (p *overviewPage) addWorkers(workers []client.Worker) {
	var unusual, usual []client.Worker
	for _, w := range workers {
		if p.Idle += w.Idle; w.Draining {
			p.Draining += w.Busy
		} else {
			p.Busy += w.Busy
		}
		if w.Draining || !w.Connected {
			unusual = append(unusual, w)
		} else {
			usual = append(usual, w)
		}
	}
	p.Workers = slices.Concat(unusual, usual)[:min(len(workers), maxWorkers)]
	p.OtherWorkers = len(workers) - len(p.Workers)
	slices.SortFunc(p.Workers, func(a, b client.Worker) int { return cmp.Compare(a.Name, b.Name) })
}

// slotsOf returns the class of each mark: busy, draining, idle, or closed for a slot that this flow
// cannot use. Where a mark stands for several slots, one busy slot is enough to show.
func slotsOf(w client.Worker) []string {
	slots := max(w.Slots, w.Busy+w.Idle, 1)
	marks := make([]string, min(slots, maxSlotMarks))
	for i := range marks {
		switch slot := i * slots / len(marks); {
		case slot < w.Busy && w.Draining:
			marks[i] = "draining"
		case slot < w.Busy:
			marks[i] = "busy"
		case slot < w.Busy+w.Idle:
			marks[i] = "idle"
		default:
			marks[i] = "closed"
		}
	}
	return marks
}
