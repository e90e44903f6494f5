package batches

import (
	"context"
	"strconv"

	"github.com/workpulling/workpulling/runtime/queue"
)

// Job is a stored job that is to join a batch.
type Job struct {
	queue.JobRef
	// Digest is the job's ShortDigest, or 0.
	Digest uint32
	// New is set if the batch's owner has stored the job just now.
	New bool
	// Replace is set if the job was submitted to take the place of an earlier one.
	Replace bool
}

// Add makes jobs members of an owner's batch, which it creates or reopens, and returns when that is
// durable. A job that is already a member stays in its batch, and so does one that replaces a member.
// The jobs of other accounts are left out.
func (t *Tracker) Add(ctx context.Context, owner, name string, jobs []Job) error {
	// The jobs are stored, so they join even if their submitter has gone.
	_, err := t.update(context.WithoutCancel(ctx), len(jobs), func(x *transaction) *Batch {
		x.add(owner, name, jobs)
		return nil
	})
	return err
}

func (x *transaction) add(owner, name string, jobs []Job) {
	ids := make([]string, len(jobs))
	for i, job := range jobs {
		ids[i] = job.MessageID
	}
	x.prefetchJobs(ids)
	b := x.named(ID(owner, name))
	var joined []membership
	for _, job := range jobs {
		m := x.locate(job.MessageID)
		switch {
		case m.Member != nil && m.Sequence > job.StoreSeq:
			continue // the job has been replaced since
		case m.Member != nil && m.Sequence == job.StoreSeq && !job.New:
			continue
		case !job.New && !x.belongsTo(owner, job.JobRef):
			continue
		case m.Member == nil, m.batch != b && m.Sequence < job.StoreSeq && !job.takesPlaceOf(m.Member):
			if b == nil {
				b = x.create(owner, name)
			}
			m = x.appendMember(b, job.MessageID)
		}
		x.assign(m, job.StoreSeq, owner)
		m.Digest = job.Digest
		if m.batch == b {
			b.Closed, b.Reclose = false, false
		} else {
			x.hold(m.batch, ID(owner, name))
		}
		joined = append(joined, m)
	}
	x.refresh(joined, nil)
}

// hold keeps a closed batch open until the batch with an id is closed, so that it does not complete
// between two replacements. Their submitter knows only that id.
func (x *transaction) hold(b *Batch, id string) {
	b.openTemporarily()
	number := strconv.FormatInt(b.Number, 10)
	x.written[holdKey(id, number)] = []byte(number)
}

// takesPlaceOf reports whether a job continues an earlier member with its id, whichever batch it names.
func (j Job) takesPlaceOf(m *Member) bool {
	return canRun(m.State) || j.Replace && m.State != queue.StatusConfirmed
}

// belongsTo is also true if the queue no longer knows who submitted the finished job.
func (x *transaction) belongsTo(owner string, ref queue.JobRef) bool {
	job, ok := x.inspect(ref.MessageID)
	return ok && job.StoreSeq == ref.StoreSeq && (job.Submitter == owner || job.Submitter == "" && !canRun(job.Status))
}

func (x *transaction) create(owner, name string) *Batch {
	if x.newest == 0 && x.err == nil {
		var newest []queue.Metadata
		newest, x.err = x.options.Queue.ListMetadata(x.ctx, firstBatchKey, lastBatchKey, 1)
		if len(newest) > 0 {
			x.newest = numberOf(newest[0].Key)
		}
	}
	x.newest++
	b := &Batch{Number: x.newest, Owner: owner, Name: name, CreatedAt: x.now}
	x.batches[b.Number], x.written[nameKey(b.ID())] = b, strconv.AppendInt(nil, b.Number, 10)
	return b
}

func (x *transaction) appendMember(b *Batch, id string) membership {
	p := place{b.Number, b.Size}
	members := append(x.chunk(b, p.position), Member{ID: id})
	x.chunks[p.chunkKey()], x.written[jobKey(id)] = members, p.encode()
	b.Size++
	return membership{&members[len(members)-1], b}
}

// assign makes a member stand for a job that an account has stored.
func (x *transaction) assign(m membership, sequence int64, submitter string) {
	x.watch(sequence)
	m.Sequence, m.Digest, m.Foreign = sequence, 0, submitter != m.batch.Owner
	m.batch.Sequence = max(m.batch.Sequence, sequence)
	m.batch.setState(m.Member, queue.StatusStored, x.now)
	m.batch.restart(x.now)
}
