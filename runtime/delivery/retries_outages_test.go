package delivery

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
)

var allOutages = flag.Bool("all-outages", false, "also run the outages that take most of the time")

// outageCost is the most that an outage may cost, for plain jobs and for jobs with one key.
type outageCost struct{ plain, keyed int }

func (c outageCost) of(s retrySetup) int {
	if s.keyByType {
		return c.keyed
	}
	return c.plain
}

// outageCourses say what happens after the jobs of an outage are stored, until it ends.
var outageCourses = map[string]func(*retryRun){
	"20 s":      func(r *retryRun) { r.wait(20 * time.Second) },
	"10 min":    func(r *retryRun) { r.wait(10 * time.Minute) },
	"30 min":    func(r *retryRun) { r.wait(30 * time.Minute) },
	"1 h":       func(r *retryRun) { r.wait(time.Hour) },
	"8 h":       func(r *retryRun) { r.wait(8 * time.Hour) },
	"cache hit": halfway(func(r *retryRun) { r.store("cached", 1) }),
	"restart":   halfway((*retryRun).restartProducer),
	"second outage": halfway(func(r *retryRun) {
		r.down = false
		r.until(time.Hour, func() bool { return r.succeeded > r.stored/10 || r.ended() })
		r.down = true
	}),
	"healthy schedule, 30 min": func(r *retryRun) {
		r.healthyTask(5 * time.Minute)
		r.wait(30 * time.Minute)
	},
	"healthy schedule, 8 h": func(r *retryRun) {
		r.healthyTask(5 * time.Minute)
		r.wait(8 * time.Hour)
	},
	"flaky afterwards": func(r *retryRun) {
		r.wait(30 * time.Minute)
		before := maps.Clone(r.runs) // the draws must not depend on the calls during the outage
		r.app = func(_ string, d protocol.Delivery) (time.Duration, bool) {
			id := d.Job.MessageID
			return quickCall, r.drawn(d, r.runs[id]-before[id]) >= 0.2
		}
	},
	"long jobs afterwards": func(r *retryRun) {
		r.setLengths(time.Minute, 0)
		r.wait(30 * time.Minute)
	},
	"broken worker afterwards": func(r *retryRun) {
		r.broken = "w0"
		r.wait(30 * time.Minute)
	},
	"task with one attempt": func(r *retryRun) {
		r.store("once", 1000)
		r.wait(time.Hour)
	},
	"a job a minute": func(r *retryRun) {
		r.whileDown(time.Minute, func() { r.store("good", 1) })
		r.wait(30 * time.Minute)
	},
	"halfway through 2,000 jobs": func(r *retryRun) {
		r.down = false
		r.store("good", 2000)
		r.until(time.Hour, func() bool { return r.succeeded > 1000 })
		r.down = true
		r.wait(30 * time.Minute)
	},
}

// halfway returns an outage of 30 minutes with an event in the middle.
func halfway(event func(*retryRun)) func(*retryRun) {
	return func(r *retryRun) {
		r.wait(15 * time.Minute)
		event(r)
		r.wait(15 * time.Minute)
	}
}

func TestRetriesBoundTheCostOfAnOutage(t *testing.T) {
	testkit.Long(t)
	const slow = 30 * time.Second
	for _, row := range []struct {
		course         string
		jobs, attempts int
		failsAfter     time.Duration
		maxMemory      int64
		// deadLetters are those of release 0.6.0. calls are the present ones, which may grow by a tenth.
		deadLetters, calls outageCost
		always             bool // it runs without -all-outages, despite its calls
	}{
		{course: "30 min", jobs: 20, attempts: 5, calls: outageCost{904, 904}},
		{course: "30 min", jobs: 20, attempts: 20, calls: outageCost{904, 904}},
		{course: "30 min", jobs: 20, attempts: 150, calls: outageCost{243, 243}},
		{course: "30 min", jobs: 1000, attempts: 5, calls: outageCost{11_310, 45_380}, always: true},
		{course: "30 min", jobs: 1000, attempts: 20, calls: outageCost{11_310, 45_380}},
		{course: "30 min", jobs: 1000, attempts: 150, calls: outageCost{10_366, 12_066}},
		{course: "8 h", jobs: 20, attempts: 5, deadLetters: outageCost{20, 20}, calls: outageCost{2429, 2430}},
		{course: "8 h", jobs: 20, attempts: 20, deadLetters: outageCost{20, 20}, calls: outageCost{10_565, 10_576}},
		{course: "8 h", jobs: 20, attempts: 150, calls: outageCost{1038, 1038}},
		{course: "8 h", jobs: 1000, attempts: 5, calls: outageCost{161_310, 644_166}},
		{course: "8 h", jobs: 1000, attempts: 20, calls: outageCost{161_310, 644_166}},
		{course: "8 h", jobs: 1000, attempts: 150, calls: outageCost{50_507, 52_090}},
		{course: "30 min", jobs: 20, attempts: 5, failsAfter: slow, calls: outageCost{524, 496}},
		{course: "30 min", jobs: 20, attempts: 20, failsAfter: slow, calls: outageCost{524, 496}},
		{course: "30 min", jobs: 1000, attempts: 5, failsAfter: slow, calls: outageCost{729, 553}},
		{course: "30 min", jobs: 1000, attempts: 20, failsAfter: slow, calls: outageCost{729, 553}},
		{course: "8 h", jobs: 20, attempts: 5, failsAfter: slow, deadLetters: outageCost{20, 20}, calls: outageCost{1466, 1428}},
		{course: "8 h", jobs: 20, attempts: 20, failsAfter: slow, deadLetters: outageCost{20, 20}, calls: outageCost{6402, 6307}},
		{course: "8 h", jobs: 1000, attempts: 5, failsAfter: slow, calls: outageCost{11_529, 8653}},
		{course: "8 h", jobs: 1000, attempts: 20, failsAfter: slow, calls: outageCost{11_529, 8653}},
		{course: "cache hit", jobs: 20, attempts: 5, calls: outageCost{925, 925}},
		{course: "cache hit", jobs: 20, attempts: 20, calls: outageCost{916, 915}},
		{course: "cache hit", jobs: 1000, attempts: 5, calls: outageCost{8326, 45_913}, always: true},
		{course: "cache hit", jobs: 1000, attempts: 20, calls: outageCost{8326, 45_902}},
		{course: "healthy schedule, 30 min", jobs: 20, attempts: 5, deadLetters: outageCost{20, 20}, calls: outageCost{453, 452}},
		{course: "healthy schedule, 30 min", jobs: 20, attempts: 20, deadLetters: outageCost{20, 20}, calls: outageCost{594, 580}},
		{course: "healthy schedule, 30 min", jobs: 1000, attempts: 5, deadLetters: outageCost{0, 12}, calls: outageCost{7271, 47_721}},
		{course: "healthy schedule, 30 min", jobs: 1000, attempts: 20, calls: outageCost{7271, 47_853}},
		{course: "healthy schedule, 8 h", jobs: 20, attempts: 5, deadLetters: outageCost{20, 20}, calls: outageCost{543, 542}},
		{course: "healthy schedule, 8 h", jobs: 20, attempts: 20, deadLetters: outageCost{20, 20}, calls: outageCost{684, 670}},
		{course: "healthy schedule, 8 h", jobs: 1000, attempts: 5, deadLetters: outageCost{1000, 1000}, calls: outageCost{11_923, 64_774}},
		{course: "healthy schedule, 8 h", jobs: 1000, attempts: 20, deadLetters: outageCost{1000, 1000}, calls: outageCost{20_107, 72_163}},
		{course: "second outage", jobs: 20, attempts: 5, deadLetters: outageCost{7, 7}, calls: outageCost{541, 541}},
		{course: "second outage", jobs: 20, attempts: 20, deadLetters: outageCost{7, 7}, calls: outageCost{590, 590}},
		{course: "second outage", jobs: 1000, attempts: 5, calls: outageCost{8446, 43_994}},
		{course: "second outage", jobs: 1000, attempts: 20, calls: outageCost{8446, 43_973}},
		{course: "restart", jobs: 20, attempts: 5, calls: outageCost{1011, 1012}},
		{course: "restart", jobs: 20, attempts: 20, calls: outageCost{1003, 1005}},
		{course: "restart", jobs: 1000, attempts: 5, calls: outageCost{12_619, 50_786}},
		{course: "restart", jobs: 1000, attempts: 20, calls: outageCost{12_459, 50_779}},
		{course: "flaky afterwards", jobs: 20, attempts: 5, deadLetters: outageCost{1, 1}, calls: outageCost{904, 904}},
		{course: "flaky afterwards", jobs: 20, attempts: 20, calls: outageCost{904, 904}},
		{course: "flaky afterwards", jobs: 1000, attempts: 5, deadLetters: outageCost{9, 9}, calls: outageCost{11_310, 45_380}},
		{course: "flaky afterwards", jobs: 1000, attempts: 20, calls: outageCost{11_310, 45_380}},
		{course: "10 min", jobs: 10_000, attempts: 20, calls: outageCost{8848, 170_733}},
		{course: "10 min", jobs: 10_000, attempts: 5, maxMemory: 8 << 20, calls: outageCost{8848, 270_013}},
		{course: "20 s", jobs: 1000, attempts: 20, calls: outageCost{224, 5015}},
		// With a key, 0.6.0 had 85. The first of twelve simultaneous failures is now sent alone, and frees a slot before the key pauses.
		{course: "1 h", jobs: 1000, attempts: 1, deadLetters: outageCost{89, 86}, calls: outageCost{90, 87}},
		{course: "task with one attempt", jobs: 0, attempts: 5, deadLetters: outageCost{89, 86}, calls: outageCost{90, 87}},
		{course: "a job a minute", jobs: 0, attempts: 5, deadLetters: outageCost{3, 3}, calls: outageCost{628, 626}},
		{course: "halfway through 2,000 jobs", jobs: 0, attempts: 5, calls: outageCost{12_230, 46_051}},
		{course: "broken worker afterwards", jobs: 1000, attempts: 5, calls: outageCost{11_310, 45_380}},
		{course: "long jobs afterwards", jobs: 200, attempts: 5, calls: outageCost{3952, 9100}},
	} {
		if row.calls.keyed > 2500 && !row.always && !*allOutages {
			continue
		}
		name := fmt.Sprintf("%s/%d jobs/fail after %v", row.course, row.jobs, cmp.Or(row.failsAfter, quickCall))
		withAndWithoutAKey(t, name, retrySetup{attempts: row.attempts, maxMemory: row.maxMemory}, func(t *testing.T, s retrySetup) {
			t.Helper()
			play := func(never bool) (deadLetters, calls int) {
				s.never = never
				r := startRetryRun(t, s)
				r.down = true
				r.failsAfter = row.failsAfter
				r.store("good", row.jobs)
				outageCourses[row.course](r)
				calls = r.calls
				atMost(t, "time to finish", r.finish(time.Hour), 20*time.Minute)
				return r.deadLetters, calls
			}
			dead, calls := play(false)
			controlDead, _ := play(true)
			atMost(t, "dead letters", dead, min(row.deadLetters.of(s), controlDead))
			atMost(t, "calls", calls, row.calls.of(s)*11/10)
		})
	}
}

func TestRetriesResumeGoodJobsBehindBadOnesAfterAnOutage(t *testing.T) {
	testkit.Long(t)
	withAndWithoutAKey(t, "200 behind 1,000", retrySetup{}, func(t *testing.T, s retrySetup) {
		t.Helper()
		play := func(never bool) (saved int) {
			s.never = never
			r := startRetryRun(t, s)
			r.storeAs("bad", "task", "", 1000)
			r.wait(10 * time.Minute)
			r.down = true
			r.storeAs("good", "task", "", 200)
			r.wait(10 * time.Minute)
			r.down = false
			r.until(3*time.Minute, func() bool { return r.succeeded > 200 })
			return r.succeeded - 1
		}
		if saved, control := play(false), play(true); saved != 200 || control != 0 {
			t.Errorf("%d good jobs have run, and %d under NeverPause; want 200 and 0", saved, control)
		}
	})
}
