package delivery

import (
	"fmt"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// troubledKeys reads the missing names from the queue, as the host does.
func (w *world) troubledKeys() TroubledKeys {
	w.t.Helper()
	_, unnamed := w.ctl.TroubledKeys()
	jobs, err := w.queue.DescribeJobs(w.t.Context(), unnamed)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, j := range jobs {
		w.ctl.NameKey(j.Schedule.Key)
	}
	keys, _ := w.ctl.TroubledKeys()
	return keys
}

func TestTheSameKeyIsNamedWhileItsTroubleLasts(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.KeyMaxJobs = 2 })
	p := w.producer(10)
	p.submit(optionJob("a1", "key=a"))
	p.submit(optionJobs("b", 2, "key=b delay=1h")...)
	w.equal("one full key", w.troubledKeys(), TroubledKeys{Full: "b"})
	p.submit(optionJob("a2", "key=a"))
	keys, unnamed := w.ctl.TroubledKeys()
	w.equal("two, without another read", []any{keys, len(unnamed)}, []any{TroubledKeys{Full: "b"}, 0})
	w.worker("w", concurrency(2))
	w.cancel("b1")
	w.equal("the other, whose jobs all run", w.troubledKeys(), TroubledKeys{Full: "a"})
	w.cancel("a1")
	w.workers[0].serve(confirmAll)
	w.advance(time.Second)
	w.equal("none", w.troubledKeys(), TroubledKeys{})
}

func TestKeysWithTooFewJobsToBeSlowedAreNamed(t *testing.T) {
	p := newAppPool(t, 1, nil, concurrency(4))
	p.addKeys("fail", 4, 1)
	p.runFor(10 * time.Second)
	p.equal("count, name", []any{p.ctl.Stats().FailingKeys, p.troubledKeys()}, []any{4, TroubledKeys{Failing: "fail0"}})
}

func TestAHangingKeyIsNoStall(t *testing.T) {
	for name, limit := range map[string]func(*ControllerConfig){"strict": strictKeys, "unlimited": nil} {
		t.Run(name, func(t *testing.T) {
			p := newAppPool(t, 2, limit, func(c *ConsumerConfig) { c.HandlerTimeout, c.HangPolicy = time.Second, protocol.HangWait })
			p.addKeys("hang", 1, 1)
			p.runFor(10 * time.Second)
			for i := range uint64(3) {
				p.equal("stall, keys", []any{p.ctl.Stats().Stall, p.troubledKeys()}, []any{"", TroubledKeys{Hung: "hang0", HungWorker: "w0"}})
				p.source.submit(optionJob(fmt.Sprint("good", i), "key=good"))
				p.confirms(i+1, 3*appStep)
				p.runFor(time.Second)
			}
		})
	}
}
