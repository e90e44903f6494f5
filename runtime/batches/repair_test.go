package batches

import (
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/damagetest"
)

func (f *flow) damage(prefixes ...string) {
	for _, prefix := range prefixes {
		damagetest.Damage(f.t, f.q, f.epoch, prefix)
	}
}

// repairAll plays the producer's search for damage.
func (f *flow) repairAll() {
	_, err := f.q.ListMetadata(f.t.Context(), "", "z", 1<<20)
	keys, err := queue.DamagedKeys(err)
	f.must(err)
	f.Repair(keys)
	f.pass(time.Second)
}

func TestDamageNeverStrandsAFinalStep(t *testing.T) {
	for name, c := range map[string]struct {
		prefixes []string
		held     bool
	}{
		"the link":               {prefixes: []string{"t/"}},
		"the place of a member":  {prefixes: []string{"j/"}},
		"the name":               {prefixes: []string{"n/"}},
		"all that is derived":    {prefixes: []string{"t/", "j/a", "j/b", "n/"}},
		"the members":            {prefixes: []string{"m/"}, held: true},
		"the batch":              {prefixes: []string{"b/"}, held: true},
		"the batch and members":  {prefixes: []string{"b/", "m/"}, held: true},
		"the batch and its name": {prefixes: []string{"b/", "n/"}, held: true},
	} {
		for when, restart := range map[string]bool{"while stopped": true, "while running": false} {
			t.Run(name+" "+when, func(t *testing.T) {
				withFlow(t, func(f *flow) {
					f.submit("may", false, "a", "b")
					f.submitStep()
					f.pass(time.Second)
					if restart {
						f.unnoticed(func() { f.damage(c.prefixes...) })
					} else {
						f.damage(c.prefixes...)
					}
					f.move(queue.StatusConfirmed, "a")
					f.pass(2 * sweepEvery)
					if f.releases.Load() != 0 {
						f.t.Fatal("the step started before its last member had ended")
					}
					f.move(queue.StatusConfirmed, "b")
					f.pass(2 * sweepEvery)
					if released, held := f.releases.Load() == 1, len(f.HeldSteps()) == 1; held != c.held || released == c.held {
						f.t.Errorf("the step is released: %v, and held: %v", released, held)
					}
					f.repairAll()
					f.keys() // which fails for a damaged record
				})
			})
		}
	}
}

func TestADamagedBatchKeepsItsNumberAndMembers(t *testing.T) {
	withFlow(t, func(f *flow) {
		f.submit("may", false, "a", "b")
		f.move(queue.StatusConfirmed, "a")
		f.pass(time.Second)
		f.damage("b/")
		f.submit("june", false, "c")
		f.submit("may", false, "b", "d")
		f.expect(may, StateOpen, 0, "a confirmed", "b stored", "d stored")
		f.expect("ann|june", StateOpen, 0, "c stored")
	})
}

func TestADamagedPlaceCountsNoMemberTwice(t *testing.T) {
	withFlow(t, func(f *flow) {
		f.submit("may", false, numbered("a", 70)...)
		f.damage("j/a69")
		f.submit("may", false, "a69")
		if size := f.get(may).Size; size != 70 {
			f.t.Errorf("the batch has %d members", size)
		}
	})
}

func TestADamagedRecordIsReadOnAFullQueue(t *testing.T) {
	withFlow(t, func(f *flow) {
		f.submit("may", false, "a")
		f.q.full.Store(true)
		damagetest.Damage(f.t, f.q.Queue, f.epoch, "n/")
		f.expect(may, StateOpen, 0, "a stored")
		f.pass(time.Second)
		before := f.q.reads.Load()
		f.pass(10 * time.Second)
		if reads := f.q.reads.Load() - before; reads > 0 {
			f.t.Errorf("the failed repair is repeated, with %d reads", reads)
		}
	})
}
