package endpoint

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"sync"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// UniqueName returns the protocol.Schedule.Unique of a job, or 0 if it is not unique. The result is
// stored, so it must not change between releases.
func UniqueName(job protocol.Job, owner string) protocol.KeyHash {
	option := protocol.UniqueOf(job.Headers)
	if option == "" {
		return 0
	}
	task, key := cloudevents.TypeOf(job.Headers), protocol.KeyOf(job.Headers)
	if key == task { // it may be the flow's default key, which an edit sends and a call does not
		key = ""
	}
	content := protocol.Job{Headers: map[string]string{}}
	if option == "true" {
		content.Payload = protocol.Canonical(job.Payload)
		maps.Copy(content.Headers, job.Headers)
		maps.DeleteFunc(content.Headers, func(name, _ string) bool { return !tellsUniqueJobsApart(name) })
		content.Headers[protocol.HeaderKey] = key
	}
	// No job's header has these names.
	content.Headers["Option"] = option
	content.Headers["Owner"] = owner
	content.Headers["Task"] = task
	digest := Digest(content)
	name := protocol.KeyHash(max(binary.BigEndian.Uint64(digest[:]), 1))
	return protocol.NameInKey(name, key)
}

// tellsUniqueJobsApart reports whether a header is content, such as the subject of a CloudEvent.
func tellsUniqueJobsApart(header string) bool {
	switch header {
	case protocol.HeaderContentType, cloudevents.TypeHeader, protocol.HeaderCloudEvent + "id", protocol.HeaderCloudEvent + "specversion":
		return false
	}
	return protocol.OptionOf(header) == ""
}

// withUniqueName adds a name, which may be 0, to a schedule, which may be nil.
func withUniqueName(schedule *protocol.Schedule, name protocol.KeyHash) *protocol.Schedule {
	if name == 0 {
		return schedule
	}
	if schedule == nil {
		schedule = &protocol.Schedule{}
	}
	schedule.Unique = name
	return schedule
}

// nameLocks serializes the submissions of each unique name.
type nameLocks struct {
	mu    sync.Mutex
	locks map[protocol.KeyHash]*nameLock
}

type nameLock struct {
	held  chan struct{} // has one element while it is locked
	users int
	// lastRead spares the next holders a read of the same job.
	lastRead delivery.WaitingUnique
}

// LockUnique waits until no other caller has locked a unique name.
func (p *Producer) LockUnique(ctx context.Context, name protocol.KeyHash) (unlock func(), _ error) {
	n := &p.unique
	n.mu.Lock()
	lock := n.locks[name]
	if lock == nil {
		lock = &nameLock{held: make(chan struct{}, 1)}
		n.locks[name] = lock
	}
	lock.users++
	n.mu.Unlock()
	leave := func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if lock.users--; lock.users == 0 {
			delete(n.locks, name)
		}
	}
	select {
	case lock.held <- struct{}{}:
		return func() {
			<-lock.held
			leave()
		}, nil
	case <-ctx.Done():
		leave()
		return nil, errors.Join(ErrUnavailable, ctx.Err())
	}
}

// WaitingUnique returns the job of a unique name that a submission can merge into, with its payload.
// The caller must have locked the name.
func (p *Producer) WaitingUnique(ctx context.Context, name protocol.KeyHash) (waiting delivery.WaitingUnique, found bool, err error) {
	err = p.queries.whileRunning(ctx, func() { waiting, found = p.controller.WaitingUnique(name) })
	if err != nil || !found || waiting.Job.Payload != nil {
		return waiting, found, err
	}
	p.unique.mu.Lock()
	last := &p.unique.locks[name].lastRead
	p.unique.mu.Unlock()
	if last.StoreSeq == waiting.StoreSeq && last.Epoch == waiting.Epoch {
		waiting.Job = last.Job
		return waiting, true, nil
	}
	waiting.Job, err = p.ReadJob(ctx, waiting.StoreSeq)
	switch {
	case errors.Is(err, ErrNotFound) || errors.As(err, new(*queue.DamagedError)):
		return waiting, false, nil
	case err == nil:
		*last = waiting
	}
	return waiting, err == nil, err
}

// CheckOwner returns ErrUnavailable if another producer may have loaded the queue after an epoch.
func (p *Producer) CheckOwner(ctx context.Context, epoch queue.Epoch) error {
	if !p.options.Shared {
		return nil
	}
	owner, err := p.ownerRead.get(ctx, p.queue.Owner)
	if err == nil && owner != (queue.Owner{Epoch: epoch, Address: p.options.Owner}) {
		err = errors.New("another producer has taken the queue over")
	}
	if err != nil {
		return errors.Join(ErrUnavailable, err)
	}
	return nil
}
