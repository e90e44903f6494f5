package console

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/workpulling/workpulling/client"
)

const (
	pageSize  = 50
	maxGroups = 20
)

// jobStates are the filters of the list of jobs.
var jobStates = []string{"stored", "running", "runnable", "blocked", "scheduled", "confirmed", "cancelled", "dead-lettered"}

type jobsPage struct {
	flowPage
	Filter jobFilter
	States []string
	After  int64
	Jobs   answer[client.Page[client.Job]]
}

// Unfinished reports whether the filter selects jobs that can be cancelled.
func (p jobsPage) Unfinished() bool {
	return p.Filter.State != "confirmed" && p.Filter.State != "cancelled" && p.Filter.State != "dead-lettered" && p.Filter.State != "dropped"
}

func (s *Server) jobsView(r *http.Request) (string, any) {
	page := jobsPage{flowPage: s.flowPage(r, "jobs"), Filter: jobFilterOf(r), States: jobStates, After: afterOf(r)}
	flow, filter, after := s.client.Flow(page.Flow), page.Filter, page.After
	page.Jobs = cached(r.Context(), s.cache, cacheKey{page.Flow, "jobs", r.URL.RawQuery}, scan, func(ctx context.Context) (client.Page[client.Job], error) {
		return fillPage(s, after, func(after int64, limit int) (client.Page[client.Job], error) {
			return flow.Jobs(ctx, filter.JobFilter, after, limit)
		})
	})
	return "jobs", page
}

// jobFilter is the filter of the list of jobs, which its links, questions and actions all carry.
type jobFilter struct{ client.JobFilter }

func jobFilterOf(r *http.Request) jobFilter {
	query := r.URL.Query()
	return jobFilter{client.JobFilter{State: cmp.Or(query.Get("state"), "stored"), Key: query.Get("key"), IDPrefix: query.Get("prefix")}}
}

// Link returns the path of a page or an action with the filter. The pairs add to it or replace parts.
func (f jobFilter) Link(flow, page string, pairs ...string) string {
	return link(flow, page, append([]string{"state", f.State, "key", f.Key, "prefix", f.IDPrefix}, pairs...)...)
}

// Narrowed reports whether the filter selects by more than the state.
func (f jobFilter) Narrowed() bool { return f.Key != "" || f.IDPrefix != "" }

// StateName returns the state as the pages call it.
func (f jobFilter) StateName() string {
	if f.State == "stored" {
		return "unfinished"
	}
	return f.State
}

func afterOf(r *http.Request) int64 {
	after, _ := strconv.ParseInt(r.URL.Query().Get("after"), 10, 64) // otherwise the first page
	return after
}

// fillPage joins the pages of a producer, which can be short or empty under a filter. It stops early
// only if it has something to show.
func fillPage[T any](s *Server, after int64, list func(after int64, limit int) (client.Page[T], error)) (client.Page[T], error) {
	page := client.Page[T]{Next: after}
	for start := s.clock.Now(); ; {
		next, err := list(page.Next, pageSize-len(page.Items))
		page.Items, page.Next = append(page.Items, next.Items...), next.Next
		if err != nil || page.Next == 0 || len(page.Items) >= pageSize || len(page.Items) > 0 && s.clock.Since(start) > pageTimeout/2 {
			return page, err
		}
	}
}

type deadLettersPage struct {
	flowPage
	// Group is the reason whose dead letters are listed, or empty for all.
	Group   string
	After   int64
	Groups  answer[deadLetterGroups]
	Letters answer[client.Page[client.DeadLetter]]
}

type deadLetterGroups struct {
	// Largest leaves out OtherReasons groups.
	Largest      []deadLetterGroup
	OtherReasons int
	// All has the count and the cut-off of all groups together.
	All       deadLetterGroup
	CountedAt time.Time
}

type deadLetterGroup struct{ client.DeadLetterGroup }

// Cutoff limits an action to the dead letters that were counted for the question.
func (g deadLetterGroup) Cutoff() string {
	return g.Latest.Since.Add(time.Nanosecond).Format(time.RFC3339Nano)
}

func (s *Server) deadLettersView(r *http.Request) (string, any) {
	page := deadLettersPage{flowPage: s.flowPage(r, "dead-letters"), Group: r.URL.Query().Get("group"), After: afterOf(r)}
	flow, filter, after := s.client.Flow(page.Flow), client.DeadLetterFilter{Group: page.Group}, page.After
	key := cacheKey{page.Flow, "dead-letters", r.URL.RawQuery}
	page.Letters = cached(r.Context(), s.cache, key, scan, func(ctx context.Context) (client.Page[client.DeadLetter], error) {
		return fillPage(s, after, func(after int64, limit int) (client.Page[client.DeadLetter], error) {
			return flow.DeadLetters(ctx, filter, after, limit)
		})
	})
	page.Groups = cached(r.Context(), s.cache, cacheKey{flow: page.Flow, kind: "groups"}, scan, func(ctx context.Context) (deadLetterGroups, error) {
		groups, err := flow.DeadLetterGroups(ctx, client.DeadLetterFilter{})
		return summarizeGroups(groups, s.clock.Now()), err
	})
	return "dead-letters", page
}

func summarizeGroups(groups []client.DeadLetterGroup, now time.Time) deadLetterGroups {
	summary := deadLetterGroups{OtherReasons: max(len(groups)-maxGroups, 0), CountedAt: now}
	for i, group := range groups {
		if i < maxGroups {
			summary.Largest = append(summary.Largest, deadLetterGroup{group})
		}
		if summary.All.Count += group.Count; group.Latest.Since.After(summary.All.Latest.Since) {
			summary.All.Latest = group.Latest
		}
	}
	return summary
}
