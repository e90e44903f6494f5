package delivery

import (
	"cmp"

	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// TroubledKeys names one key for each trouble that some key has. It names the same key for as long as
// that key has the trouble, because every change is a status write.
type TroubledKeys struct {
	// Failing, Full and Blocked are among the keys that Stats counts.
	Failing, Full, Blocked string
	// Hung has unfinished jobs, and an abandoned handler that still runs on the pod HungWorker.
	Hung, HungWorker string
}

// keyExample is a key that TroubledKeys names. The name is empty until the host has read it.
type keyExample struct {
	hash protocol.KeyHash
	name string
}

type keyExamples struct{ failing, full, blocked, hung keyExample }

func (e *keyExample) choose(hash protocol.KeyHash) {
	if e.hash != hash {
		*e = keyExample{hash: hash}
	}
}

func (e *keyExamples) all() []*keyExample {
	return []*keyExample{&e.failing, &e.full, &e.blocked, &e.hung}
}

// TroubledKeys returns the names that are known. The Controller keeps only hashes, so for each missing
// name it returns the store sequence of a job, whose key the host passes to NameKey. It is no part of
// Stats, because it may visit every job when a key's trouble begins or ends.
func (c *Controller) TroubledKeys() (keys TroubledKeys, unnamed []int64) {
	e := &c.namedKeys
	backlog := c.jobs.backlog
	preferred, _ := c.breakers.policy.FailingKey()
	if !backlog.Failing(preferred) {
		preferred = e.failing.hash
	}
	e.failing.choose(cmp.Or(backlog.FindKey(schedule.Failing, preferred), c.breakers.unslowedKey()))
	e.full.choose(backlog.FindKey(schedule.Full, e.full.hash))
	e.blocked.choose(backlog.FindKey(schedule.Blocked, e.blocked.hash))
	hung, worker := c.hung.hungKey()
	e.hung.choose(hung)
	for _, example := range e.all() {
		if example.hash == 0 || example.name != "" {
			continue
		}
		if seq := c.jobOfKey(example.hash); seq != 0 {
			unnamed = append(unnamed, seq)
		}
	}
	return TroubledKeys{Failing: e.failing.name, Full: e.full.name, Blocked: e.blocked.name, Hung: e.hung.name, HungWorker: worker}, unnamed
}

// NameKey takes the name of a key that TroubledKeys has asked for.
func (c *Controller) NameKey(name string) {
	for _, example := range c.namedKeys.all() {
		if example.hash == protocol.HashKey(name) {
			example.name = name
		}
	}
}

// jobOfKey returns the store sequence of an unfinished job of a key, or 0.
func (c *Controller) jobOfKey(key protocol.KeyHash) int64 {
	if seq := c.jobs.backlog.WaitingJob(key); seq != 0 {
		return seq
	}
	for _, j := range c.jobs.byID {
		if j.Key == key {
			return j.Seq
		}
	}
	return 0
}

// keyTrouble returns Stats.FailingKeys and Stats.KeyFailure.
func (br *breakers) keyTrouble() (keys int, reason string) {
	keys, _, _ = br.Keys().FailingKeys()
	if keys > 0 {
		_, reason = br.policy.FailingKey()
		return keys, reason
	}
	unslowed, reason := br.unslowedKeys()
	return len(unslowed), reason
}

// unslowedKeys returns failures.Policy.UnslowedKeys while any key has a job.
func (br *breakers) unslowedKeys() (keys []protocol.KeyHash, reason string) {
	if keys := br.jobs.backlog.Keys(); keys.Len()+keys.Counts().Occupied == 0 {
		return nil, ""
	}
	return br.policy.UnslowedKeys()
}

// unslowedKey returns the first of unslowedKeys that still has a job, or 0.
func (br *breakers) unslowedKey() protocol.KeyHash {
	keys, _ := br.unslowedKeys()
	for _, key := range keys {
		if br.jobs.backlog.Unfinished(key) > 0 {
			return key
		}
	}
	return 0
}

// hungKey returns the first key that has both an abandoned handler and an unfinished job, and the
// handler's pod. It leaves out the failing keys whose handlers the hang policy ends, because those
// would come and go with each trial.
func (h *hungHandlers) hungKey() (key protocol.KeyHash, worker string) {
	handlers := map[protocol.KeyHash]int{}
	for a := range h.all() {
		handlers[a.Key]++
	}
	for _, p := range h.pods {
		ends := p.binding != nil && p.binding.reported.HangPolicy.CanForce()
		for _, a := range p.attempts {
			othersWait := h.jobs.backlog.Unfinished(a.Key) > handlers[a.Key]
			reportedAsFailing := ends && h.jobs.backlog.Failing(a.Key)
			if othersWait && !reportedAsFailing {
				return a.Key, p.worker.PodName
			}
		}
	}
	return 0, ""
}
