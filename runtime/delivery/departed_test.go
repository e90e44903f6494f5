package delivery

import (
	"strconv"
	"testing"

	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestWhatHasEndedDoesNotBind(t *testing.T) {
	type steps []func(*world)
	connects := func(w *world) {
		w.last++
		w.step(WorkerConnected{Conn: w.last, Worker: Worker{PodUID: "p"}})
	}
	registers := func(boot string) func(*world) {
		return func(w *world) {
			w.step(WorkerMessage{w.last, protocol.RegisterConsumer{
				Version: protocol.Version, Level: protocol.Level, Nonce: "n", Incarnation: protocol.Incarnation{PodUID: "p", BootNonce: boot}, Window: 1,
			}})
		}
	}
	podGoes := func(w *world) { w.step(WorkerGone{PodUID: "p", Reason: "deleted"}) }
	aEnds := func(w *world) { w.step(WorkerGone{PodUID: "p", BootNonce: "a", Reason: "its Lease was deleted"}) }
	longAfter := func(w *world) { w.advance(2 * departedFor) }
	loads := func(w *world) {
		w.loadErr = func() error { return errFlaky }
		w.boot(nil)
	}
	loaded := func(w *world) {
		w.loadErr = nil
		longAfter(w)
	}
	for name, c := range map[string]struct {
		steps steps
		bound uint64
	}{
		"a pod, while its stream is verified":  {steps{podGoes, connects, registers("a")}, 0},
		"a pod, before it registers":           {steps{connects, podGoes, registers("a")}, 0},
		"a pod with a spare stream":            {steps{connects, registers("a"), connects, podGoes, longAfter, registers("b")}, 1},
		"a pod, in a long load":                {steps{loads, connects, registers("a"), podGoes, longAfter, loaded}, 0},
		"a process, while it is verified":      {steps{connects, aEnds, registers("a")}, 0},
		"a process, in a long load":            {steps{loads, connects, registers("a"), aEnds, longAfter, loaded}, 0},
		"but its successor does":               {steps{loads, connects, registers("b"), aEnds, loaded}, 1},
		"and a pod that a backup brought back": {steps{podGoes, longAfter, connects, registers("b")}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			for _, step := range c.steps {
				step(w)
			}
			w.equal("bindings ever made", w.ctl.bindings.made, c.bound)
		})
	}
}

func TestI12_TheDepartedAreBounded(t *testing.T) {
	w := newWorld(t, nil)
	for i := range mostDeparted + 10 {
		w.step(WorkerGone{PodUID: strconv.Itoa(i)})
	}
	w.equal("remembered", len(w.ctl.streams.departed.at), mostDeparted)
	w.advance(departedFor)
	w.step(WorkerGone{PodUID: "late"})
	w.equal("after a while", len(w.ctl.streams.departed.at), 1)
}
