package heap

import (
	"runtime"
	"runtime/metrics"
	"sync"
	"time"
)

const (
	// remeasureBytes is how much may be admitted before the collector's figures are read again.
	remeasureBytes = 256 << 10
	// collectionWait bounds how long a caller waits for a forced collection.
	collectionWait = 100 * time.Millisecond
	// collectionPause is the pause after a forced collection, in multiples of its duration.
	collectionPause = 9
	// callersPercent is the use of the limit above which only guaranteed callers are admitted.
	callersPercent = 80
	// guaranteedShare divides a pool's bytes into the part that is admitted whatever the heap holds.
	guaranteedShare = 8
)

// usage estimates the live memory of the process. It bounds what grows slowly and has no size that
// could be counted: the backlog's index, a Memory queue with its tombstones, and connections.
type usage struct {
	mu     sync.Mutex
	cycles uint64 // collections at the last measurement
	live   int64  // heap and stacks after the last collection
	// added is what was admitted since that collection, and unmeasured since the last measurement.
	added, unmeasured int64

	collected chan struct{} // closed by the forced collection that is running; nil without one
	notBefore time.Time     // of the next forced collection
}

// Admit reports whether the process uses at most percent of its limit, and if so counts bytes
// until a collection has measured them. It collects garbage before it says no.
func (b *Budget) Admit(bytes, percent int64) bool {
	u, bound := &b.usage, b.limit/100*percent
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.unmeasured >= remeasureBytes || u.live+u.added > bound {
		u.measure()
	}
	if u.live+u.added > bound {
		u.collect()
	}
	if u.live+u.added > bound {
		return false
	}
	u.added += bytes
	u.unmeasured += bytes
	return true
}

// Exceeds reports whether the process uses more than percent of its limit. Unlike Admit it waits for
// a collection before it says yes, so garbage is never the cause.
func (b *Budget) Exceeds(percent int64) bool {
	exceeds := func() bool {
		b.usage.mu.Lock()
		defer b.usage.mu.Unlock()
		b.usage.measure()
		return b.usage.live > b.limit/100*percent
	}
	if !exceeds() {
		return false
	}
	collectGarbage()
	return exceeds()
}

func collectGarbage() {
	runtime.GC()
	runtime.GC() // buffers in a sync.Pool survive the first
}

func (u *usage) measure() {
	samples := []metrics.Sample{
		{Name: "/gc/cycles/total:gc-cycles"}, {Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"},
	}
	metrics.Read(samples)
	if cycles := samples[0].Value.Uint64(); cycles != u.cycles {
		// What was admitted since the last measurement may have come after that collection.
		u.cycles, u.live, u.added = cycles, int64(samples[1].Value.Uint64()+samples[2].Value.Uint64()), u.unmeasured
	}
	u.unmeasured = 0
}

// collect forces collections unless the last ones were too recent, and waits briefly for them. It
// releases the mutex meanwhile.
//
//nolint:forbidigo // pacing of the collector
func (u *usage) collect() {
	if u.collected != nil || time.Now().Before(u.notBefore) {
		return
	}
	collected := make(chan struct{})
	u.collected, u.unmeasured = collected, 0
	go func() {
		defer close(collected)
		began := time.Now()
		collectGarbage()
		u.mu.Lock()
		defer u.mu.Unlock()
		u.measure()
		u.collected, u.notBefore = nil, time.Now().Add(collectionPause*time.Since(began))
	}()
	u.mu.Unlock()
	defer u.mu.Lock()
	select {
	case <-collected:
	case <-time.After(collectionWait):
	}
}

// Pool admits the streams or requests of one kind of caller. A part of it is guaranteed, so that a
// full heap cannot keep out the workers that would empty it.
type Pool struct {
	budget *Budget
	name   string
	bytes  int64

	mu   sync.Mutex
	used int64
	// admitted is the highest used that Admit has seen, less what was released below half of it.
	// Callers that replace each other thus cost no measurement.
	admitted int64
}

// Pool returns a pool of that many bytes, whose refusals are counted under name.
func (b *Budget) Pool(name string, bytes int64) *Pool {
	return &Pool{budget: b, name: name, bytes: bytes}
}

// Reserve takes bytes for a caller until release is called, or returns false.
func (p *Pool) Reserve(bytes int64) (release func(), ok bool) {
	p.mu.Lock()
	p.used += bytes
	used, known := p.used, max(p.admitted, p.bytes/guaranteedShare)
	p.mu.Unlock()
	release = func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.used -= bytes
		p.admitted = min(p.admitted, 2*p.used)
	}
	if used <= known {
		return release, true
	}
	if used > p.bytes || !p.budget.Admit(bytes, callersPercent) {
		release()
		p.budget.Throttle(p.name)
		return nil, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.admitted = max(p.admitted, used)
	return release, true
}
