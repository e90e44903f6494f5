package promises

import (
	"context"
	"flag"
	"maps"
	"os"
	"regexp"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
)

var (
	firstSeed   = flag.Uint64("seed", 1, "the seed of the first script; without -scripts or -duration, play only that one and print it")
	scriptCount = flag.Uint64("scripts", 0, "how many scripts to play on each queue, instead of its sample")
	duration    = flag.Duration("duration", 0, "how long to play scripts on each queue, instead of its sample")
	focus       = flag.String("promise", "", "check only the promises that match this regular expression")
	examples    = flag.Int("examples", 1, "how many scripts to shorten and print for each broken promise")
)

func TestMain(m *testing.M) { os.Exit(postgrestest.Main(m)) }

// promises are the checks of a finished script, by the sentence that the manual has for each.
var promises = map[string]func(*world) error{}

// addPromise registers a check, which returns the first violation that it finds. Its result only
// lets a variable declaration call it.
func addPromise(sentence string, check func(*world) error) bool {
	promises[sentence] = check
	return true
}

func TestPromisesHold(t *testing.T) {
	testkit.LongUnderRace(t)
	for _, b := range backends {
		t.Run(b.name, func(t *testing.T) {
			if b.long {
				testkit.Long(t)
			}
			s := &survey{t: t, backend: b, broken: map[string]int{}, taken: map[string]bool{}}
			began := time.Now()
			for seed := *firstSeed; !s.enough(time.Since(began)); seed++ {
				// A panic's traceback shows the label.
				pprof.Do(t.Context(), pprof.Labels("seed", strconv.FormatUint(seed, 10)), func(context.Context) { s.add(seed) })
			}
			s.report()
		})
	}
}

// survey plays scripts on one queue, and goes on after a broken promise.
type survey struct {
	t       *testing.T
	backend backend

	played, unchecked uint64
	broken            map[string]int
	// taken has the verbs that found something to act on.
	taken map[string]bool
}

// replaying reports whether the flags ask for a single script.
func replaying() (seedGiven bool) {
	flag.Visit(func(f *flag.Flag) { seedGiven = seedGiven || f.Name == "seed" })
	return seedGiven && *scriptCount == 0 && *duration == 0
}

func (s *survey) enough(elapsed time.Duration) bool {
	switch {
	case *duration > 0:
		return elapsed >= *duration
	case *scriptCount > 0:
		return s.played == *scriptCount
	case replaying():
		return s.played == 1
	}
	return s.played == s.backend.sample
}

func (s *survey) play(sc script) (o outcome) {
	store := s.backend.prepare(s.t)
	defer store.remove()
	testkit.Synctest(s.t, func(t *testing.T) { o = play(t, store, sc) })
	return o
}

func (s *survey) add(seed uint64) {
	sc := newScript(seed, s.backend.hasOutbox)
	o := s.play(sc)
	s.played++
	if o.unchecked {
		s.unchecked++
	}
	maps.Copy(s.taken, o.taken)
	if replaying() {
		s.t.Logf("seed %d:\n%s", seed, o.diary)
	}
	for _, sentence := range slices.Sorted(maps.Keys(o.broken)) {
		if !regexp.MustCompile(*focus).MatchString(sentence) {
			continue
		}
		s.broken[sentence]++
		if s.broken[sentence] <= *examples {
			short := s.shorten(sc, o, sentence)
			s.t.Errorf("seed %d breaks: %s\n%s\n=> %v\nReplay it: make promises QUEUE=%s SEED=%d",
				seed, sentence, short.diary, short.broken[sentence], s.backend.name, seed)
		}
	}
}

// shorten removes the steps without which a promise still breaks. A seed does not fix the order of
// goroutines, so it returns the original outcome if no replay breaks the promise.
func (s *survey) shorten(sc script, o outcome, sentence string) outcome {
	for _, size := range []int{8, 3, 1, 1} {
		for at := len(sc.steps) - size; at >= 0; at -= size {
			shorter := sc
			shorter.steps = slices.Delete(slices.Clone(sc.steps), at, at+size)
			if next := s.play(shorter); next.broken[sentence] != nil {
				sc, o = shorter, next
			}
		}
	}
	return o
}

func (s *survey) report() {
	s.t.Logf("played %d scripts, of which %d could not be checked", s.played, s.unchecked)
	for _, sentence := range slices.Sorted(maps.Keys(s.broken)) {
		s.t.Errorf("%d scripts break: %s", s.broken[sentence], sentence)
	}
	const telling = 100 // scripts
	if s.played < telling {
		return
	}
	if s.unchecked > s.played/5 {
		s.t.Error("too many scripts could not be checked")
	}
	var idle []string
	for verb, kind := range stepKinds {
		applies := s.backend.hasOutbox || !kind.needsOutbox
		if applies && !s.taken[verb] {
			idle = append(idle, verb)
		}
	}
	if len(idle) > 0 {
		s.t.Errorf("these steps never did anything: %s", strings.Join(idle, ", "))
	}
}
