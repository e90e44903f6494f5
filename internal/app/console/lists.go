package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/overview"
	"github.com/workpulling/workpulling/internal/app/selection"
	"github.com/workpulling/workpulling/runtime/jobjson"
)

const (
	pageSize  = 50
	maxGroups = 20
	// maxTypes bounds the rows below one group.
	maxTypes = 10
)

var (
	unfinishedStates = []string{"stored", "running", "runnable", "blocked", "scheduled", jobjson.StateRetrying, jobjson.StateHeld}
	// jobStates are the filters of the list of jobs.
	jobStates = slices.Concat(unfinishedStates, []string{"confirmed", "cancelled", "dead-lettered"})
)

type jobsPage struct {
	flowPage
	Filter jobFilter
	Place  place
	Jobs   answer[listing[client.Job]]
}

// States returns the states to choose from. Only a batch has jobs whose outcome is unknown, and
// only the flow's list has final steps.
func (p jobsPage) States() []string {
	if p.Filter.Batch != "" {
		states := slices.Concat(jobStates, []string{"dropped", "unknown"})
		return slices.DeleteFunc(states, func(state string) bool { return state == jobjson.StateHeld })
	}
	return jobStates
}

// Unfinished reports whether the filter selects jobs that can be cancelled.
func (p jobsPage) Unfinished() bool { return slices.Contains(unfinishedStates, p.Filter.State) }

// Retry returns the action that retries the listed jobs, or the zero value.
func (p jobsPage) Retry() bulkAction { return retryActions[p.Filter.State] }

// IncompleteNotice is shown above a list that evictions have affected.
func (jobsPage) IncompleteNotice() string { return jobjson.IncompleteList }

// Link returns the path of the list's first page. The pairs add to its query or replace parts.
func (p jobsPage) Link(pairs ...string) string {
	return p.Filter.Link(p.Flow, "jobs", append([]string{"order", p.Place.Order}, pairs...)...)
}

// Next returns the cursor of the following page, or 0.
func (p jobsPage) Next() int64 { return p.Jobs.Value.Next }

func (s *Server) jobsView(r *http.Request) (string, any) {
	page := jobsPage{flowPage: s.flowPage(r, "jobs"), Filter: jobFilterOf(r), Place: placeOf(r)}
	page.Jobs = s.listJobs(r, page)
	return "jobs", page
}

// listJobs returns the jobs of a page's filter and place.
func (s *Server) listJobs(r *http.Request, page jobsPage) answer[listing[client.Job]] {
	flow, filter, at, key := s.client.Flow(page.Flow), page.Filter, page.Place, cacheKey{page.Flow, page.Tab + "-list", r.URL.RawQuery}
	return cached(r.Context(), s.cache, key, scan, func(ctx context.Context) (listing[client.Job], error) {
		list := func(after int64, limit int) (client.Page[client.Job], error) {
			return flow.Jobs(ctx, filter.JobFilter, after, limit)
		}
		cut := cutBySequence(func(job client.Job) int64 { return job.Sequence })
		if filter.Batch != "" {
			cut = cutByPosition(list)
		}
		earlier := previous[listing[client.Job]](s.cache, key)
		jobs, err := readPage(s, earlier.Next, at, list, cut)
		return earlier.followedBy(ctx, jobs, jobKey, s.argumentsReaderOf(page.flowPage)), err
	})
}

// jobFilter is the filter of the list of jobs, which its links, questions and actions all carry.
type jobFilter struct{ client.JobFilter }

func jobFilterOf(r *http.Request) jobFilter {
	query := r.URL.Query()
	return jobFilter{client.JobFilter{
		State: cmp.Or(jobjson.CanonicalState(query.Get("state")), "stored"), Key: query.Get("key"),
		IDPrefix: strings.TrimSpace(query.Get("prefix")), Batch: query.Get("batch"), Type: query.Get("type"),
	}}
}

// Link returns the path of a page or an action with the filter. The pairs add to it or replace parts.
func (f jobFilter) Link(flow, page string, pairs ...string) string {
	return link(flow, page, append([]string{"state", f.State, "key", f.Key, "prefix", f.IDPrefix, "batch", f.Batch, "type", f.Type}, pairs...)...)
}

// Narrowed reports whether the filter selects by more than the state.
func (f jobFilter) Narrowed() bool { return f.JobFilter != client.JobFilter{State: f.State} }

// place says which page of a list is shown.
type place struct {
	// Order is oldestFirst, or empty for the newest first.
	Order string
	// Cursor is the Next of the page before, or 0.
	Cursor int64
}

const oldestFirst = "oldest"

func placeOf(r *http.Request) (p place) {
	query := r.URL.Query()
	if query.Get("order") == oldestFirst || query.Has("after") {
		p.Order = oldestFirst
	}
	cursor, _ := strconv.ParseInt(cmp.Or(query.Get("after"), query.Get("upto")), 10, 64) // otherwise the first page
	p.Cursor = max(cursor, 0)
	return p
}

// readPage reads a page in either order. hint is the Next of the page's previous answer, or 0.
func readPage[T any](s *Server, hint int64, at place, list lister[T], cut cutter[T]) (client.Page[T], error) {
	if at.Order == oldestFirst {
		return fillPage(s, at.Cursor, list)
	}
	return newestPage(list, cut, at.Cursor, hint)
}

// fillPage joins the pages of a producer, which can be short or empty under a filter. It stops early
// only if it has something to show.
func fillPage[T any](s *Server, after int64, list lister[T]) (client.Page[T], error) {
	page := client.Page[T]{Next: after}
	for start := s.clock.Now(); ; {
		next, err := list(page.Next, pageSize-len(page.Items))
		page.Items, page.Next = append(page.Items, next.Items...), next.Next
		page.Incomplete = page.Incomplete || next.Incomplete
		if err != nil || page.Next == 0 || len(page.Items) >= pageSize || len(page.Items) > 0 && s.clock.Since(start) > pageTimeout/2 {
			return page, err
		}
	}
}

type deadLettersPage struct {
	flowPage
	// Group is the reason whose dead letters are listed, or empty for all.
	Group string
	// Type, unless empty, limits the whole page: its groups, its list and its actions.
	Type    string
	Place   place
	Groups  answer[deadLetterGroups]
	Letters answer[listing[client.DeadLetter]]
	// DropWarning is empty unless a drop may hold a final step.
	DropWarning string
}

// Link is like that of a jobsPage.
func (p deadLettersPage) Link(pairs ...string) string {
	return link(p.Flow, "dead-letters", append([]string{"order", p.Place.Order, "group", p.Group, "type", p.Type}, pairs...)...)
}

// Next returns the cursor of the following page, or 0.
func (p deadLettersPage) Next() int64 { return p.Letters.Value.Next }

type deadLetterGroups struct {
	// Largest leaves out OtherReasons groups.
	Largest      []deadLetterGroup
	OtherReasons int
	// All has the count and the cut-off of all groups together.
	All       deadLetterGroup
	CountedAt time.Time
}

type deadLetterGroup struct{ client.DeadLetterBreakdown }

// CommonTypes returns the types that get a row.
func (g deadLetterGroup) CommonTypes() []string { return overview.CommonTypes(g.Types, maxTypes) }

// OtherTypes counts the types without a row.
func (g deadLetterGroup) OtherTypes() int { return max(len(g.Types)-maxTypes, 0) }

// deadLetterRow is what the buttons of one row act on. An empty Type stands for all.
type deadLetterRow struct {
	Flow, Denied, Reason, Type, Cutoff string
	Count                              int
	DropWarning                        string
}

// Row returns the part of a group that has a type, or all of it for "".
func (p deadLettersPage) Row(g deadLetterGroup, jobType string) deadLetterRow {
	return deadLetterRow{
		Flow: p.Flow, Denied: p.Denied.Manage, Reason: g.Reason, Type: jobType, Cutoff: g.Cutoff(), Count: cmp.Or(g.Types[jobType], g.Count),
		DropWarning: p.DropWarning,
	}
}

// Cutoff limits an action to the dead letters that were counted for the question.
func (g deadLetterGroup) Cutoff() string {
	return g.Latest.Since.Add(time.Nanosecond).Format(time.RFC3339Nano)
}

func (s *Server) deadLettersView(r *http.Request) (string, any) {
	page := deadLettersPage{flowPage: s.flowPage(r, "dead-letters"), Group: r.URL.Query().Get("group"), Type: r.URL.Query().Get("type"), Place: placeOf(r)}
	flow, filter, at := s.client.Flow(page.Flow), client.DeadLetterFilter{Group: page.Group, Type: page.Type}, page.Place
	key := cacheKey{page.Flow, "dead-letters", r.URL.RawQuery}
	readArguments := s.argumentsReaderOf(page.flowPage)
	page.Letters = cached(r.Context(), s.cache, key, scan, func(ctx context.Context) (listing[client.DeadLetter], error) {
		earlier := previous[listing[client.DeadLetter]](s.cache, key)
		letters, err := readPage(s, earlier.Next, at, func(after int64, limit int) (client.Page[client.DeadLetter], error) {
			if filter.Group != "" && at.Order != oldestFirst { // the client filters after the limit
				limit = scanPageSize
			}
			return flow.DeadLetters(ctx, filter, after, limit)
		}, cutBySequence(func(letter client.DeadLetter) int64 { return letter.Sequence }))
		return earlier.followedBy(ctx, letters, letterKey, readArguments), err
	})
	page.Groups = cached(r.Context(), s.cache, cacheKey{page.Flow, "groups", filter.Type}, scan, func(ctx context.Context) (deadLetterGroups, error) {
		groups, err := flow.DeadLetterBreakdowns(ctx, client.DeadLetterFilter{Type: filter.Type})
		return summarizeGroups(groups, s.clock.Now()), err
	})
	if len(page.Letters.Value.Items) > 0 {
		page.DropWarning = cached(r.Context(), s.cache, cacheKey{page.Flow, "drop-warning", ""}, scan, func(ctx context.Context) (string, error) {
			return selection.DropWarning(ctx, flow), nil
		}).Value
	}
	return "dead-letters", page
}

func summarizeGroups(groups []client.DeadLetterBreakdown, now time.Time) deadLetterGroups {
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
