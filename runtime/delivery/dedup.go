package delivery

import (
	"cmp"
	"slices"
	"time"
)

// dedup is what a worker remembers about producers, on a budget (docs/design/delivery.md). There is one entry for each queue that has
// delivered to one of its flows. The one not heard of for longest goes when there are too many, and each that has been silent for
// long goes as well. Losing an entry loses no job: at worst one that had finished runs once more.
type dedup struct {
	limit   int           // 0 = none
	idle    time.Duration // 0 = for ever
	entries map[producerKey]*producer
	// newest and oldest are the ends of the list in the order of the last words.
	newest, oldest *producer
	idleTimer      *timer

	evicted, forgotten uint64
	unwarned           uint64 // evictions since the last warning
	warned             bool
	warnedAt           Now
}

// producerKey names a producer: the data of a flow. Two flows that show the same data, as one restored from a copy of the other does,
// are two producers, so that they do not reset each other.
type producerKey struct{ flow, queue string }

// producer is what a worker remembers of one producer. The sequences of the current binding are kept
// by the Consumer instead, because only the producer that it talks to has any. A new binding with the
// same producer reuses this entry.
type producer struct {
	key       producerKey
	consumer  *Consumer
	confirmed remembered
	touched   Now
	tracked   bool
	newer     *producer
	older     *producer
}

// evictionWarning is the least time between two warnings that producers were evicted.
const evictionWarning = time.Minute

func (d *dedup) init(g *ConsumerGroup) {
	d.entries = map[producerKey]*producer{}
	d.limit = g.cfg.MaxProducers
	d.idle = g.cfg.ProducerIdle
	d.idleTimer = newTimer(g.forgetSilentProducers)
}

// touch notes that a producer has spoken.
func (d *dedup) touch(now Now, p *producer) {
	if !p.tracked {
		return
	}
	p.touched = now
	if d.newest != p {
		d.unlink(p)
		d.link(p)
	}
}

func (d *dedup) link(p *producer) {
	p.older = d.newest
	p.newer = nil
	if d.newest != nil {
		d.newest.newer = p
	} else {
		d.oldest = p
	}
	d.newest = p
}

func (d *dedup) unlink(p *producer) {
	if p.newer != nil {
		p.newer.older = p.older
	} else {
		d.newest = p.older
	}
	if p.older != nil {
		p.older.newer = p.newer
	} else {
		d.oldest = p.newer
	}
	p.newer, p.older = nil, nil
}

func (d *dedup) remove(p *producer) {
	d.unlink(p)
	delete(d.entries, p.key)
	p.tracked = false
}

// of returns the producers of a flow, in a fixed order.
func (d *dedup) of(flow string) []*producer {
	var found []*producer
	for key, p := range d.entries {
		if key.flow == flow {
			found = append(found, p)
		}
	}
	slices.SortFunc(found, func(a, b *producer) int { return cmp.Compare(a.key.queue, b.key.queue) })
	return found
}

// enter finds or makes the entry of a producer that has spoken. What has to go for it goes with the next evict.
func (g *ConsumerGroup) enter(now Now, c *Consumer, queue string) *producer {
	d := &g.dedup
	key := producerKey{c.flow, queue}
	p := d.entries[key]
	if p == nil {
		p = &producer{key: key, consumer: c, tracked: true}
		d.entries[key] = p
		d.link(p)
	}
	d.touch(now, p)
	g.armIdleTimer(now)
	return p
}

// armIdleTimer keeps the idle timer running while any producer is remembered.
func (g *ConsumerGroup) armIdleTimer(now Now) {
	if d := &g.dedup; d.idle > 0 && len(d.entries) > 0 && !d.idleTimer.armed() {
		g.timers.set(d.idleTimer, now+d.idle)
	}
}

// evict makes room, the least recently heard first, and warns of it now and then.
func (g *ConsumerGroup) evict(now Now) {
	d := &g.dedup
	for d.limit > 0 && len(d.entries) > d.limit {
		p := d.oldest
		d.remove(p)
		d.evicted++
		d.unwarned++
		p.consumer.forgotten(p)
	}
	if d.unwarned > 0 && (!d.warned || now-d.warnedAt >= evictionWarning) {
		g.todo.emit(ProducersEvicted{Evicted: d.unwarned, Tracked: len(d.entries)})
		d.warned = true
		d.warnedAt = now
		d.unwarned = 0
	}
}

// forgetSilentProducers runs once per ProducerIdle, so a silent producer is remembered for one to two
// such periods.
func (g *ConsumerGroup) forgetSilentProducers(now Now) {
	d := &g.dedup
	for p := d.oldest; p != nil && now-p.touched >= d.idle; p = d.oldest {
		if p.awaited(now) {
			d.touch(now, p)
			continue
		}
		d.remove(p)
		d.forgotten++
		p.consumer.forgotten(p)
	}
	g.armIdleTimer(now)
}

// maxProducerAbsence is how long a worker that does not drain keeps outcomes for a silent producer.
// It outlasts the move of a volume. Without a limit, a deleted flow would keep the worker busy.
const maxProducerAbsence = time.Hour

// awaited reports whether the worker has jobs or outcomes that the producer's successor will need.
func (p *producer) awaited(now Now) bool {
	c := p.consumer
	mayReturn := c.group.draining || now-c.heard < maxProducerAbsence
	return c.producer == p && c.unsettled() > 0 && mayReturn
}

// budget takes a changed budget.
func (g *ConsumerGroup) budget(now Now) {
	d := &g.dedup
	if d.idle != g.cfg.ProducerIdle {
		d.idle = g.cfg.ProducerIdle
		g.timers.stop(d.idleTimer)
		g.armIdleTimer(now)
	}
	d.limit = g.cfg.MaxProducers
	g.evict(now)
}

// forgotten lets go of what was known about a producer. If the Consumer talks to it, the sub-flow goes with it: the worker registers
// anew on another stream, so that the controller sends everything again that is not settled there.
func (c *Consumer) forgotten(p *producer) {
	if c.producer != p {
		return
	}
	c.drop("producer-forgotten")
	c.loseBinding()
	c.producer = &producer{consumer: c}
	c.sub.reset(1)
	if c.connected {
		c.emit(Reconnect{c.conn})
		c.hangUp()
	}
}
