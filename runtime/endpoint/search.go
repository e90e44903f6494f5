package endpoint

import (
	"context"
	"slices"
	"time"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/arguments"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	// searchStep is how long one call searches, so that its caller can show progress, and stop.
	searchStep = 250 * time.Millisecond
	// A search pauses for pausePerJob for each job that the flow stores or confirms, but at most maxPauseFactor
	// times as long as it has worked. From about 2,000 jobs a second, it thus takes a sixth of a core.
	pausePerJob    = 200 * time.Microsecond
	maxPauseFactor = 5
)

func searchPause(worked time.Duration, jobs uint64) time.Duration {
	return min(time.Duration(jobs)*pausePerJob, maxPauseFactor*worked)
}

// JobSearch selects the jobs of one step of a search.
type JobSearch struct {
	// JobQuery has no After.
	JobQuery
	Text string
	// Before is the Next of the previous step, or 0 to start with the newest job.
	Before int64
}

// SearchPage is a jobjson.SearchPage without Items.
type SearchPage struct {
	jobjson.SearchPage
	Matches []JobSummary
}

// SearchJobs runs one step of a search for a text in the jobs' arguments, newest first. Steps of all
// callers take turns, so that together they take no more from the flow than one search.
func (p *Producer) SearchJobs(ctx context.Context, search JobSearch) (SearchPage, error) {
	matcher, err := arguments.NewMatcher(search.Text)
	if err != nil {
		return SearchPage{}, err
	}
	if err := checkListedState(search.State); err != nil {
		return SearchPage{}, err
	}
	if err := p.queries.searching.Acquire(ctx, 1); err != nil {
		return SearchPage{}, queueError("waiting for another search", err)
	}
	defer p.queries.searching.Release(1)
	search.Limit = pageSize(search.Limit)
	s := searcher{jobQueries: &p.queries, JobSearch: search, matcher: matcher, excerpts: map[int64]string{}}
	if err := s.run(ctx); err != nil {
		return SearchPage{}, queueError("searching jobs", err)
	}
	return s.finish(ctx)
}

// searcher is one step of a search.
type searcher struct {
	*jobQueries
	JobSearch
	matcher *arguments.Matcher

	page     jobjson.SearchPage
	matches  []queue.JobInfo
	excerpts map[int64]string
}

func (s *searcher) run(ctx context.Context) error {
	clock := s.loop.clock
	s.page.Next = s.Before
	start, pausedFor := clock.Now(), s.queue.writtenJobs.Load()
	for {
		began := clock.Now()
		jobs, next, err := s.queue.readArguments(ctx, s.page.Next, argumentsPerRead, s.selects)
		if err != nil {
			return err
		}
		s.page.Next = next
		for i := range jobs {
			if len(s.matches) == s.Limit {
				s.page.Next = jobs[i].StoreSeq + 1
				break
			}
			s.examine(&jobs[i])
		}
		written := s.queue.writtenJobs.Load()
		pause := searchPause(clock.Since(began), written-pausedFor)
		pausedFor = written
		if pause > 0 {
			select {
			case <-clock.After(pause):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if s.page.Next == 0 || len(s.matches) == s.Limit || clock.Since(start) >= searchStep {
			return nil
		}
	}
}

// selects applies the filters that the queue's record decides. Only the Controller knows a phase.
func (s *searcher) selects(job *queue.JobInfo) bool {
	status := s.State
	if isUnfinished(s.State) {
		status = queue.StatusStored
	}
	if status != "" && status != job.Status {
		return false
	}
	s.queue.tasks.complete(job)
	return s.Matches(JobSummary{JobInfo: *job})
}

func (s *searcher) examine(job *jobArguments) {
	unsearched := &s.page.Unsearched
	switch {
	case job.damaged:
		unsearched.Damaged++
	case job.Status == queue.StatusCancelled || job.Status == queue.StatusDropped:
		unsearched.Cancelled++
	case job.Input.Loss == history.TooLarge:
		unsearched.TooLarge++
	case !job.known:
		unsearched.NotKept++
	case s.matcher.Matches(job.data):
		s.page.Searched++
		s.matches = append(s.matches, job.JobInfo)
		s.excerpts[job.StoreSeq] = arguments.Excerpt(job.data)
	case !arguments.IsText(job.data):
		unsearched.Binary++
	default:
		s.page.Searched++
	}
	if !job.StoredAt.IsZero() {
		s.page.Reached = job.StoredAt
	}
}

func (s *searcher) finish(ctx context.Context) (page SearchPage, err error) {
	page.SearchPage = s.page
	if page.Matches, err = s.summarize(ctx, s.matches); err != nil {
		return SearchPage{}, err
	}
	page.Matches = slices.DeleteFunc(page.Matches, func(job JobSummary) bool { return !job.InState(s.State) })
	for i := range page.Matches {
		page.Matches[i].Arguments = s.excerpts[page.Matches[i].StoreSeq]
	}
	if page.Next == 0 {
		page.Incomplete, err = s.lacksEvicted(ctx, s.JobQuery)
	}
	return page, err
}
