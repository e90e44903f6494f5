package client

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/workpulling/workpulling/internal/base/timetext"
	"github.com/workpulling/workpulling/internal/kube/access"
	"github.com/workpulling/workpulling/runtime/jobjson"
)

// DeadLetterFilter selects dead letters. A zero field matches all of them.
type DeadLetterFilter struct {
	// ID selects one dead letter, and excludes the other fields.
	ID string
	// IDPrefix is the start of the id.
	IDPrefix string
	// Reason is a part of the reason.
	Reason string
	// Group is the Reason of a DeadLetterGroup, and selects exactly that group.
	Group string
	// Key is the key of the jobs.
	Key string
	// From and To bound when the job became a dead letter: From <= Since < To.
	From, To time.Time
	// Type is as in JobFilter.
	Type string
}

// query returns what a producer can check, which for ID, Group and Key is more than the filter matches.
func (f DeadLetterFilter) query() url.Values {
	shared, _, _ := strings.Cut(f.Group, wildcard)
	query := queryOf("id", f.IDPrefix, "reason", cmp.Or(f.Reason, shared), "from", timetext.FormatTime(f.From), "to", timetext.FormatTime(f.To))
	if f.Type != "" {
		query.Set("type", f.Type)
	}
	return query
}

// DeadLetterGroup counts the dead letters whose reasons differ only in numbers and ids. A status, such
// as 404 or 503, separates groups.
type DeadLetterGroup struct {
	// Reason has a * for each other number and id, unless all reasons of the group are equal.
	Reason string `json:"reason"`
	Count  int    `json:"count"`
	// Latest is the newest dead letter of the group.
	Latest DeadLetter `json:"latest"`
}

// DeadLetterBreakdown is a group with its counts by type.
type DeadLetterBreakdown struct {
	DeadLetterGroup
	// Types is keyed by the values for DeadLetterFilter.Type. It is nil if no job of the group has a type.
	Types map[string]int `json:"types,omitempty"`
}

// DeadLetters returns one page of dead letters. Its after and limit are those of Jobs.
func (f *Flow) DeadLetters(ctx context.Context, filter DeadLetterFilter, after int64, limit int) (Page[DeadLetter], error) {
	if filter.ID != "" {
		letter, err := f.deadLetter(ctx, filter)
		if err != nil || letter.Sequence <= after {
			return Page[DeadLetter]{}, err
		}
		return Page[DeadLetter]{Items: []DeadLetter{letter}}, nil
	}
	if filter.Key != "" {
		return f.deadLettersOfKey(ctx, filter, after, limit)
	}
	page, err := fetch[Page[DeadLetter]](ctx, f, request{role: access.Viewer, path: "dead-letters", query: paged(filter.query(), after, limit)})
	page.Items = slices.DeleteFunc(page.Items, func(l DeadLetter) bool { return filter.Group != "" && !inGroup(l.Reason, filter.Group) })
	return page, err
}

// deadLettersOfKey takes the key from the list of jobs. The routes of dead letters would ignore it,
// and act on every key.
func (f *Flow) deadLettersOfKey(ctx context.Context, filter DeadLetterFilter, after int64, limit int) (Page[DeadLetter], error) {
	jobs, err := f.Jobs(ctx, JobFilter{State: "dead-lettered", Key: filter.Key}, after, limit)
	if err != nil || len(jobs.Items) == 0 {
		return Page[DeadLetter]{Next: jobs.Next}, err
	}
	hasKey := map[int64]bool{}
	for _, job := range jobs.Items {
		hasKey[job.Sequence] = true
	}
	filter.Key = ""
	page, err := f.DeadLetters(ctx, filter, jobs.Items[0].Sequence-1, maxPage)
	page.Items = slices.DeleteFunc(page.Items, func(l DeadLetter) bool { return !hasKey[l.Sequence] })
	if page.Next == 0 || page.Next >= jobs.Items[len(jobs.Items)-1].Sequence {
		page.Next = jobs.Next
	}
	return page, err
}

func (f *Flow) deadLetter(ctx context.Context, filter DeadLetterFilter) (DeadLetter, error) {
	if filter != (DeadLetterFilter{ID: filter.ID}) {
		return DeadLetter{}, errorf(ErrInvalid, "the id of a dead letter excludes other filters")
	}
	job, err := f.lookUp(ctx, filter.ID, nil)
	if err != nil {
		return DeadLetter{}, err
	}
	if job.State != "dead-lettered" {
		return DeadLetter{}, errorf(ErrConflict, "job %q is not a dead letter: it is %s", job.ID, jobjson.Word(cmp.Or(job.Phase, job.State)))
	}
	return fetch[DeadLetter](ctx, f, request{role: access.Viewer, path: letterPath(job.Sequence), query: queryOf("id", job.ID)})
}

func letterPath(sequence int64) string { return "dead-letters/" + strconv.FormatInt(sequence, 10) }

// eachPage calls visit with all matching dead letters, a page at a time, until it returns an error.
func (f *Flow) eachPage(ctx context.Context, filter DeadLetterFilter, visit func([]DeadLetter) error) error {
	for after := int64(0); ; {
		page, err := f.DeadLetters(ctx, filter, after, maxPage)
		if err == nil {
			err = visit(page.Items)
		}
		if after = page.Next; err != nil || after == 0 {
			return err
		}
	}
}

// DeadLetterGroups reads all matching dead letters and groups them by reason, largest group first.
// If ctx ends early, it returns the groups of what it has read along with the error.
func (f *Flow) DeadLetterGroups(ctx context.Context, filter DeadLetterFilter) ([]DeadLetterGroup, error) {
	breakdowns, err := f.DeadLetterBreakdowns(ctx, filter)
	var groups []DeadLetterGroup
	for _, b := range breakdowns {
		groups = append(groups, b.DeadLetterGroup)
	}
	return groups, err
}

// DeadLetterBreakdowns is DeadLetterGroups, and also counts each group by type.
func (f *Flow) DeadLetterBreakdowns(ctx context.Context, filter DeadLetterFilter) ([]DeadLetterBreakdown, error) {
	groups := grouping{index: map[string]int{}}
	err := f.eachPage(ctx, filter, func(letters []DeadLetter) error {
		for _, letter := range letters {
			groups.addLetter(letter)
		}
		return nil
	})
	return groups.result(), err
}

// Redrive gives the matching dead letters new attempts, and returns how many. An empty filter
// matches all. After an error, the count says what was done before it.
func (f *Flow) Redrive(ctx context.Context, filter DeadLetterFilter, reason string) (int, error) {
	return f.decide(ctx, filter, "redrive", redriveRequest(reason))
}

func redriveRequest(reason string) request {
	return request{role: access.Admin, method: http.MethodPost, path: "/redrive", reason: &reason}
}

// Drop deletes the matching dead letters permanently, with their logs and attempts. It is otherwise like Redrive.
func (f *Flow) Drop(ctx context.Context, filter DeadLetterFilter, reason string) (int, error) {
	return f.decide(ctx, filter, "drop", request{role: access.Admin, method: http.MethodDelete, reason: &reason})
}

// decide sends single to each matching dead letter, or lets the producer match them if it can.
func (f *Flow) decide(ctx context.Context, filter DeadLetterFilter, operation string, single request) (int, error) {
	if filter.ID != "" || filter.Group != "" || filter.Key != "" {
		return f.decideEach(access.WithAdminAdvice(ctx), filter, single)
	}
	bulk := request{role: access.Admin, method: http.MethodPost, path: "dead-letters/" + operation, query: filter.query(), reason: single.reason}
	if len(bulk.query) == 0 {
		bulk.query.Set("all", "true")
	}
	for done := 0; ; {
		page, err := fetch[jobjson.BulkDecision](ctx, f, bulk)
		done += int(page.Done)
		if err != nil || page.Next == 0 {
			return done, err
		}
		paged(bulk.query, page.Next, 0)
	}
}

// decisionsAtOnce lets the producer write several decisions in one commit.
const decisionsAtOnce = 16

func (f *Flow) decideEach(ctx context.Context, filter DeadLetterFilter, single request) (done int, err error) {
	err = f.eachPage(ctx, filter, func(letters []DeadLetter) error {
		n, err := f.decideLetters(ctx, letters, single)
		done += n
		return err
	})
	return done, err
}

// decideLetters sends single to each of the dead letters, and returns how many it decided.
func (f *Flow) decideLetters(ctx context.Context, letters []DeadLetter, single request) (int, error) {
	var done atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(decisionsAtOnce)
	for _, letter := range letters {
		r := single
		r.path, r.query = letterPath(letter.Sequence)+single.path, queryOf("id", letter.ID)
		group.Go(func() error {
			_, err := f.call(ctx, r)
			if err == nil {
				done.Add(1)
			} else if errors.Is(err, ErrNotFound) { // somebody else has decided
				return nil
			}
			return err
		})
	}
	err := group.Wait()
	return int(done.Load()), err
}
