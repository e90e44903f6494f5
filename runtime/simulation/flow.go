package simulation

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// flow is one flow of the world: its queue, its producers one after the other, its submitters, and the book of its truth. The
// workers are the world's: they pull from all its flows. Message ids are the same in every flow, so that a worker meets each of
// them more than once.
type flow struct {
	*world
	storedTasks *protocol.TaskTable
	title       string

	store      durable
	stuck      map[string]bool // ids whose confirm the queue refuses for now
	outageEnd  time.Duration
	lastCommit time.Duration // when the last operation takes effect, if it does
	watermark  string        // the last one of a producer that ended, as its host keeps it
	ledger     *ledger
	producers  []*producer          // the living ones, oldest first; the last is the one that everybody should find
	binders    map[string]*producer // by the id of the binding that they made
	submitters []*submitter
	watch      *scheduleWatch // nil unless the profile is faultless
}

func (w *world) addFlow() {
	f := &flow{world: w, title: w.name("flow"), stuck: map[string]bool{}, binders: map[string]*producer{}}
	f.ledger = newLedger(f)
	f.openQueue()
	if w.profile.rollback {
		f.planRollback()
	}
	w.flows = append(w.flows, f)
}

func (w *world) anyFlow() *flow { return w.flows[w.rng.IntN(len(w.flows))] }

// begin lets the flow live.
func (w *flow) begin() {
	w.bootProducer()
	w.addSubmitters()
	if w.features != nil {
		w.plan(w.someTime(w.features.requestEvery), w.useFeatures)
		if w.seed%replaceEvery == 0 {
			w.replaceJobs()
		}
	}
	if w.hasTasks() {
		w.steerTasks()
	}
	if w.profile.faultless {
		w.watchSchedule()
	}
	if w.profile.Compact > 0 {
		w.plan(w.profile.Compact, w.compactions)
	}
}

// heal ends the misfortunes of the queue and of whoever is not a worker.
func (w *flow) heal() {
	w.outageEnd = w.now
	if w.profile.MustProgress && w.features == nil { // a stuck job holds up its key
		w.checkProgress()
	}
	clear(w.stuck)
	w.healProducers()
	w.healSubmitters()
}
