package batches

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Job is a job that is to join a batch. Its fields with a JSON name are stored in an intent.
type Job struct {
	MessageID string `json:"id"`
	// StoreSeq is 0 until the job is stored.
	StoreSeq int64 `json:"-"`
	// Digest is the job's ShortDigest, or 0.
	Digest uint32 `json:"sum,omitzero"`
	// File is the name of the file that the job was made of, as FileName returns it, or empty.
	File string `json:"file,omitempty"`
	// Key and Priority are those that the submitter has given the job.
	Key      string            `json:"key,omitempty"`
	Priority protocol.Priority `json:"priority,omitzero"`
	// HashedEnd is what that function returns for the member of a fan-out, and otherwise 0.
	HashedEnd int `json:"-"`
	// New is set if the batch's owner has stored the job just now.
	New bool `json:"-"`
	// OwnIfAnonymous makes the job count as the owner's if it has no submitter.
	OwnIfAnonymous bool `json:"-"`
	// OwnAs are further submitters whose job counts as the owner's.
	OwnAs []string `json:"-"`
}

func idsOf(jobs []Job) []string {
	ids := make([]string, len(jobs))
	for i := range jobs {
		ids[i] = jobs[i].MessageID
	}
	return ids
}

// Add makes jobs that were stored without a batch members of an owner's batch, which it creates or
// reopens, and returns when that is durable. The jobs of other accounts are left out.
func (t *Tracker) Add(ctx context.Context, owner, name string, jobs []Job) error {
	var refusal error
	_, err := t.update(ctx, len(jobs), func(x *transaction) *Batch {
		b := x.named(ID(owner, name))
		x.sealIfStepExists(b)
		refusal = x.checkSeal(b, jobs)
		if refusal == nil {
			x.add(Submission{Owner: owner, Name: name}, x.withOptions(jobs))
		}
		return nil
	})
	return cmp.Or(err, refusal)
}

// withOptions adds the keys and priorities that the queue has for stored jobs. A key that equals the
// job's type is the flow's default, and not the submitter's.
func (x *transaction) withOptions(jobs []Job) []Job {
	jobs = slices.Clone(jobs)
	for i, stored := range describeJobs(x, jobs, func(job Job) int64 { return job.StoreSeq }) {
		jobs[i].Priority = stored.Schedule.Priority
		if stored.Schedule.Key != stored.Type {
			jobs[i].Key = stored.Schedule.Key
		}
	}
	return jobs
}

// checkSeal returns ErrSealed if a batch, which can be nil, has its final step and lacks one of the jobs.
func (x *transaction) checkSeal(b *Batch, jobs []Job) error {
	if b.sealed() && len(x.membersAmong(b, jobs)) < len(jobs) {
		return ErrSealed
	}
	return nil
}

// membersAmong returns the records of those jobs that are members of a batch.
func (x *transaction) membersAmong(b *Batch, jobs []Job) (members []Member) {
	x.prefetchJobs(idsOf(jobs))
	for _, job := range jobs {
		if m := x.locate(job.MessageID); m.batch == b {
			members = append(members, *m.Member)
		}
	}
	return members
}

// add makes the stored jobs of a submission members. A job that is already a member stays in its
// batch, and so does one that replaces a member.
func (x *transaction) add(s Submission, jobs []Job) {
	x.prefetchJobs(idsOf(jobs))
	id := ID(s.Owner, s.Name)
	b := x.named(id)
	var joined []membership
	for _, job := range jobs {
		m := x.locate(job.MessageID)
		continues := m.Member != nil && (m.Sequence == job.StoreSeq || canRun(m.State) || s.Replace && m.State != queue.StatusConfirmed)
		switch {
		case m.Member != nil && m.Sequence > job.StoreSeq:
			continue // the job has been replaced since
		case m.Member != nil && m.Sequence == job.StoreSeq && !job.New:
			if m.batch == b {
				m.Digest, m.File = cmp.Or(m.Digest, job.Digest), cmp.Or(m.File, job.File)
				b.HasFiles = b.HasFiles || m.File != ""
			}
			continue
		case !continues && s.Name == "", !job.New && !x.belongsTo(s.Owner, job):
			continue
		case !continues:
			if b == nil {
				b = x.create(s.Owner, s.Name)
			}
			if m.batch != b {
				b.share(job)
				m = x.appendMember(b, job.MessageID)
				if s.Overwrites[job.MessageID] {
					b.Overwrites++
				}
			}
			if !b.sealed() { // otherwise the job was announced before the step was stored
				b.Closed, b.Reclose = false, false
			}
		case m.batch == b:
			b.openTemporarily(x.now)
		case s.Name != "":
			x.hold(m.batch, id)
		}
		x.assign(m, job.StoreSeq, s.Owner)
		m.Digest, m.Corrected = job.Digest, continues && s.Replace
		if !strings.HasSuffix(m.File, "/"+job.File) { // a file that is corrected alone keeps its folders
			m.File = cmp.Or(job.File, m.File)
		}
		m.batch.HasFiles = m.batch.HasFiles || m.File != ""
		joined = append(joined, m)
	}
	if s.StepFollows && b != nil && b.Size > 0 && !b.sealed() {
		b.StepFollows = true
		x.link(b)
	}
	x.refresh(joined, nil)
}

// hold keeps a closed batch open until the batch with an id is closed, so that it does not complete
// between two replacements. Their submitter knows only that id.
func (x *transaction) hold(b *Batch, id string) {
	b.openTemporarily(x.now)
	number := strconv.FormatInt(b.Number, 10)
	x.written[holdKey(id, number)] = []byte(number)
}

// belongsTo is also true if the queue no longer knows who submitted the finished job.
func (x *transaction) belongsTo(owner string, job Job) bool {
	stored, ok := x.inspect(job.MessageID)
	isOwn := stored.Submitter == owner || slices.Contains(job.OwnAs, stored.Submitter)
	return ok && stored.StoreSeq == job.StoreSeq && (isOwn || stored.Submitter == "" && (job.OwnIfAnonymous || !canRun(stored.Status)))
}

func (x *transaction) create(owner, name string) *Batch {
	if x.newest == 0 && x.err == nil {
		var newest []queue.Metadata
		newest, x.err = x.listRecords(x.ctx, firstBatchKey, lastBatchKey, 1)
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
