package failures

import (
	"cmp"
	"time"
)

// A success shows that the app works, so the jobs that were delivered before it and still fail are to
// blame themselves. Their failures pause nothing. One success can be a cache hit in an outage, though,
// so it cannot blame a whole backlog.

const (
	// minBlameLimit is how many failed jobs any success can blame.
	minBlameLimit = 10
	// A job fails differently if its first try took at least longTry, and soonerFactor times as long
	// as any retry.
	longTry      = time.Second
	soonerFactor = 10
)

// position orders deliveries.
type position struct {
	sentAt Now
	seq    int64
}

func (a position) before(b position) bool {
	if a.sentAt != b.sentAt {
		return a.sentAt < b.sentAt
	}
	return a.seq < b.seq
}

func later(a, b position) position {
	if a.before(b) {
		return b
	}
	return a
}

// cohort is a group of jobs that have begun to fail since a success last blamed any.
type cohort struct {
	jobs   int
	oldest position
	// doubtedAt is the dispatch of the first success that found them too many to blame, or 0.
	doubtedAt Now
	// metOutage says that one of them has succeeded since. Their failures until doubtedAt are then
	// forgotten, because a second outage would otherwise end them all.
	metOutage bool
}

// blame is what the successes of a revision say about the jobs that fail on it.
type blame struct {
	succeededAt Now
	newest      position // the latest delivery that has succeeded
	upTo        position // jobs that were first delivered before it are to blame
	sampled     int64    // the highest store sequence of a sample that has succeeded

	unblamed *cohort // nil if it would be empty
	limit    int     // how many jobs the next success can blame, if above minBlameLimit
}

// succeed blames the jobs before a success, unless they are too many. Each such success doubles the
// limit, which also follows the size of recent cohorts, so that a flow of mostly bad jobs ends.
func (b *blame) succeed(now Now, t Try) {
	at := position{t.SentAt, t.Seq}
	b.succeededAt = now
	b.newest = later(b.newest, at)
	if t.Trial == Sample && t.Key == 0 {
		b.sampled = max(b.sampled, t.Seq)
	}
	// Before its first sweep, an outage leaves most of a backlog untried, and those jobs show the next one.
	if t.Job != nil && t.Job.cohort != nil && t.Job.cohort.doubtedAt > t.Job.cohort.oldest.sentAt+sweepAfter {
		t.Job.cohort.metOutage = true
	}
	switch c, limit := b.unblamed, max(b.limit, minBlameLimit); {
	case c == nil || c.metOutage:
		b.advance(0)
	case at.before(c.oldest): // it says nothing about those jobs
		b.upTo = later(b.upTo, at)
	case c.jobs <= limit:
		b.advance(c.jobs)
	default:
		b.limit = 2 * limit
		c.doubtedAt = cmp.Or(c.doubtedAt, t.SentAt)
	}
}

func (b *blame) advance(blamed int) {
	b.upTo = b.newest
	b.unblamed = nil
	b.limit = max(b.limit*7/8, 4*blamed)
}

// fail notes a failure, and reports whether the job is to blame for it.
func (b *blame) fail(t Try) (jobsFault bool) {
	j := t.Job
	if j.cohort != nil && j.cohort.metOutage && j.previousSentAt < j.cohort.doubtedAt {
		j.cohort = nil
		j.firstSentAt = t.SentAt
		j.metOutage = true
	}
	first := position{j.firstSentAt, t.Seq}
	if first.before(b.upTo) {
		if j.restored { // its first delivery is unknown
			return b.unblamed == nil || b.unblamed.doubtedAt == 0
		}
		cutOffByOutage := j.firstAt >= b.succeededAt && j.failsDifferently()
		return !cutOffByOutage
	}
	if b.unblamed == nil {
		b.unblamed = &cohort{oldest: first}
	}
	if j.cohort != b.unblamed {
		j.cohort = b.unblamed
		j.cohort.jobs++
	}
	// A pause changes the order of jobs, so a few bad ones can come last although a good one was stored last.
	reordered := t.Seq < b.sampled || j.metOutage
	return reordered && j.cohort.jobs <= minBlameLimit
}

// failsDifferently reports whether the retries no longer get as far as the first try did. A bad job
// fails in the same way each time.
func (j *Job) failsDifferently() bool {
	return j.count > 1 && j.firstTook >= max(longTry, soonerFactor*j.longestRetry)
}
