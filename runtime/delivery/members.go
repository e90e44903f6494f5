package delivery

import (
	"maps"
	"slices"
	"strings"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// memberList keeps the queue's list of bound workers, so that the next load knows whom to wait for.
// The list is a hint. It gets a write of its own when a new pod joins, and otherwise only goes with
// other writes, so that neither a requeue nor an idle flow writes (B-110, B-167).
type memberList struct {
	*env

	listed  map[string]string // pod UID → boot nonce, as written last
	urgent  bool              // the list is worth a write of its own
	changed bool              // the list is out of date
	tries   int
	retryAt *timer
}

// These marks are listed in place of a worker's boot nonce. No release reads more from a listed nonce
// than that it has changed, so every queue can store them.
const (
	// inProcessBoot marks a worker in the producer's process.
	inProcessBoot = "in-process"
	// lockHolderSuffix marks a worker on which an abandoned handler holds a lock.
	lockHolderSuffix = "+locks"
)

func (p *pod) listedBoot() string {
	boot := p.boot
	if p.worker.InProcess {
		boot = inProcessBoot
	}
	if p.holdsLocks {
		return boot[:min(len(boot), len(inProcessBoot))] + lockHolderSuffix // a nonce may have no room for more
	}
	return boot
}

func (m *memberList) inProcess(uid string) bool {
	return strings.TrimSuffix(m.listed[uid], lockHolderSuffix) == inProcessBoot
}

func (m *memberList) holdsLocks(uid string) bool {
	return strings.HasSuffix(m.listed[uid], lockHolderSuffix)
}

// markLockHolder lets the mark go with the next write, which is no later than that of the job's end.
func (m *memberList) markLockHolder(p *pod) {
	m.changed = m.changed || !p.holdsLocks
	p.holdsLocks = true
}

// unmarkLockHolder writes at once, because an outdated mark would hold up the next producer.
func (m *memberList) unmarkLockHolder(p *pod) {
	m.urgent = m.urgent || p.holdsLocks
	p.holdsLocks = false
}

// loaded takes over the list that the queue has.
func (m *memberList) loaded(known []protocol.Incarnation) {
	m.listed = make(map[string]string, len(known))
	for _, w := range known {
		m.listed[w.PodUID] = w.BootNonce
	}
	m.urgent, m.changed = false, false
}

func (m *memberList) bound(p *pod) {
	boot, ok := m.listed[p.uid]
	m.urgent = m.urgent || !ok || m.inProcess(p.uid) != p.worker.InProcess
	m.changed = m.changed || boot != p.listedBoot()
}

func (m *memberList) unbound(p *pod) {
	_, ok := m.listed[p.uid]
	m.changed = m.changed || ok
}

// invalidate makes the list go with the next write.
func (m *memberList) invalidate() { m.changed = true }

// forceWrite makes a write happen soon, for a caller that must know who owns the queue. The list is
// the one thing that can always be written.
func (m *memberList) forceWrite() { m.urgent = true }

// due reports whether the list should be written even if nothing else is.
func (m *memberList) due() bool { return m.urgent && !m.retryAt.armed() }

// take returns the list for a batch that is about to go, or nil if it has not changed. Awaited pods
// stay on it, so that a successor of this process waits for them too.
func (m *memberList) take(bound []*binding, awaited map[string]struct{}) []protocol.Incarnation {
	if !m.urgent && !m.changed {
		return nil
	}
	list := make([]protocol.Incarnation, 0, len(bound)+len(awaited))
	for _, b := range bound {
		list = append(list, protocol.Incarnation{PodUID: b.pod.uid, BootNonce: b.pod.listedBoot()})
	}
	for _, uid := range slices.Sorted(maps.Keys(awaited)) {
		if boot, listed := m.listed[uid]; listed {
			list = append(list, protocol.Incarnation{PodUID: uid, BootNonce: boot})
		}
	}
	m.loaded(list)
	return list
}

func (m *memberList) written() { m.tries = 0 }

// failed queues the list again: for the next batch, or for a write of its own after a back-off.
func (m *memberList) failed(now Now) {
	m.urgent, m.changed = true, true
	m.tries++
	m.timers.set(m.retryAt, now+m.queueBackoff(m.tries))
}

func (m *memberList) retryNow(now Now) { m.timers.expedite(m.retryAt, now) }
