package promises

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

// script is a flow's settings, and what happens to the flow.
type script struct {
	strictKeys bool
	// keyByType gives a job without a key its task as one, as the flow of `init --tasks` does.
	keyByType   bool
	maxAttempts int
	steps       []step
}

// step is one thing that a user, a handler or the world does. Its kind uses the fields that it needs.
type step struct {
	verb string
	// choice selects among the things that the step can act on; see choose.
	choice int
	// options are those of the jobs that the step submits. Most steps use only the first.
	options [3]options
	// hurried lets the next step follow before any time has passed.
	hurried bool
}

// stepKind says what a verb does. A step that finds nothing to act on writes no note.
type stepKind struct {
	// weight is how often scripts have the step, compared with the others.
	weight      int
	needsOutbox bool
	do          func(ctx context.Context, w *world, s step)
}

var stepKinds = map[string]stepKind{}

// addStep registers a step for all scripts. Its result only lets a variable declaration call it.
func addStep(verb string, weight int, do func(context.Context, *world, step)) bool {
	stepKinds[verb] = stepKind{weight: weight, do: do}
	return true
}

// addOutboxStep is addStep for a step that uses world.outbox.
func addOutboxStep(verb string, weight int, do func(context.Context, *world, step)) bool {
	stepKinds[verb] = stepKind{weight: weight, needsOutbox: true, do: do}
	return true
}

// choose returns one of the candidates, unless there is none.
func choose[T any](s step, candidates []T) (chosen T, ok bool) {
	if len(candidates) == 0 {
		return chosen, false
	}
	return candidates[s.choice%len(candidates)], true
}

func newScript(seed uint64, hasOutbox bool) script {
	random := rand.New(rand.NewPCG(seed, 0))
	sc := script{strictKeys: oneOf(random, false, true), maxAttempts: oneOf(random, 1, 3, 3)}

	// Each script favours some verbs and options. With all at once, most steps would meet no earlier job.
	var verbs []string
	for _, verb := range slices.Sorted(maps.Keys(stepKinds)) {
		if kind := stepKinds[verb]; hasOutbox || !kind.needsOutbox {
			verbs = append(verbs, slices.Repeat([]string{verb}, kind.weight*oneOf(random, 0, 1, 1, 3))...)
		}
	}
	favourite := newOptions(random)

	for range 10 + random.IntN(50) {
		s := step{verb: oneOf(random, verbs...), choice: random.IntN(60), hurried: random.IntN(4) == 0}
		for i := range s.options {
			s.options[i] = oneOf(random, favourite, newOptions(random))
		}
		sc.steps = append(sc.steps, s)
	}
	sc.keyByType = !sc.strictKeys && oneOf(random, false, true, true)
	return sc
}

func newOptions(random *rand.Rand) options {
	o := options{
		task:     oneOf(random, taskPlain, taskCharge, taskCharge, taskBook, taskOnce),
		key:      oneOf(random, "", "", "ann", "bob"),
		priority: oneOf(random, "", "", "high", "low"),
		account:  oneOf(random, `7`, `7`, `"7"`, `8`, `"AB-12"`, `"ab12"`),
		region:   oneOf(random, "north", "south"),
		delay:    oneOf(random, 0, 0, 0, 30*time.Second),
	}
	if random.IntN(5) < 2 { // a unique job cannot expire
		o.unique = oneOf(random, "article", "article", "order", uniqueContent)
		return o
	}
	o.id = oneOf(random, "", "", "", "x", "y")
	o.expires = oneOf(random, 0, 0, 0, 50*time.Second)
	return o
}

func oneOf[T any](random *rand.Rand, values ...T) T { return values[random.IntN(len(values))] }
