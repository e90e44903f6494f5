package batches

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
)

// joinTimeout bounds the wait for the jobs that are on their way into a batch.
const joinTimeout = 5 * time.Second

var (
	// ErrCancelled refuses a submitter that began before its batch was cancelled, or is a cancelled job.
	ErrCancelled = errors.New("the batch was cancelled after this submission began")
	errJoining   = errors.New("jobs that are being stored under the batch's name have not joined it yet; repeat the request")
)

// Submission describes a write that can add or restart members. It is the stored form of an Intent.
type Submission struct {
	Owner string `json:"owner,omitempty"`
	// Name is the batch that new jobs join. Without it, only jobs that are members already count.
	Name string `json:"name,omitempty"`
	// Replace is set if the jobs take the place of earlier ones, and Redrive if they are dead letters
	// that run again.
	Replace bool  `json:"replace,omitzero"`
	Redrive bool  `json:"redrive,omitzero"`
	Jobs    []Job `json:"jobs"`
	// StepFollows keeps the results of the batch for a final step that is not stored yet.
	StepFollows bool `json:"stepFollows,omitzero"`

	// FanOut leaves out the jobs that the batch has, whatever became of them. A sealed batch always does.
	FanOut bool `json:"-"`
	// Parent is the id of the job that submits the batch, or empty.
	Parent string `json:"-"`
	// Listed, unless nil, is how many members the submitter of a final step has sent before it.
	Listed *int64 `json:"-"`
	// Resume leaves out the jobs whose success the batch has on record. With AnyBatch, the record can be
	// another batch's.
	Resume   bool `json:"-"`
	AnyBatch bool `json:"-"`
	// Cancellations, unless nil, is the batch's count when the submitter began.
	Cancellations *int64 `json:"-"`

	// Overwrites has the ids under which other batches keep results. Announce sets it.
	Overwrites map[string]bool `json:"-"`
}

// cancelled reports whether a batch, which can be nil, was cancelled after the submitter began.
func (s *Submission) cancelled(b *Batch) bool {
	return b != nil && s.Cancellations != nil && b.Cancellations > *s.Cancellations
}

// Intent is the durable record of a Submission that has not reached its batches yet. They cannot
// complete while it exists. Its owner ends it with Finish.
type Intent struct {
	// Known has the records of the jobs that Submission.Resume or FanOut has left out, by id.
	Known map[string]Member
	// IDs has the ids under which the jobs of a fan-out must be stored, by those that they came with.
	IDs map[string]string

	tracker    *Tracker
	submission Submission
	keys       []string        // of its records; none if it concerns no batch
	batches    map[string]bool // the ids of those that it concerns
	// abandoned is set once the tracker has to find out what became of the jobs. It needs tracker.mu.
	abandoned bool
	ended     chan struct{}
}

// Announce records a submission before its jobs are written, so that no crash can hide them from
// their batches. After an error, the jobs must not be written.
func (t *Tracker) Announce(ctx context.Context, s Submission) (*Intent, error) {
	in := &Intent{tracker: t, submission: s, ended: make(chan struct{})}
	if len(s.Jobs) == 0 || s.Name == "" && !t.mayBeMember(s.Jobs[0].StoreSeq) {
		return in, nil
	}
	if s.Name != "" && !s.Replace {
		in.submission.Overwrites = t.resultsOfOtherBatches(ctx, s)
	}
	var refusal error
	_, err := t.update(ctx, len(s.Jobs), func(x *transaction) *Batch {
		refusal = x.announce(in)
		return nil
	})
	if err == nil {
		return in, refusal
	}
	if errors.Is(err, queue.ErrFull) { // nothing was written
		t.forget(in)
		return nil, err
	}
	in.Release()
	if s.Name == "" && errors.Is(err, errors.ErrUnsupported) {
		return &Intent{}, nil
	}
	return nil, err
}

// resultsOfOtherBatches returns the ids whose results a submission would discard. It serves only a
// warning, so it ignores errors, and stays out of the transactions that all submitters wait for.
func (t *Tracker) resultsOfOtherBatches(ctx context.Context, s Submission) map[string]bool {
	x, own, ids := t.begin(ctx), ID(s.Owner, s.Name), idsOf(s.Jobs)
	x.prefetchJobs(ids)
	ids = slices.DeleteFunc(ids, func(id string) bool {
		m := x.locate(id)
		return m.Member == nil || m.batch.ID() == own
	})
	if len(ids) == 0 {
		return nil
	}
	results, _ := t.options.Queue.ReadResults(ctx, ids, queue.WithoutBodies)
	kept := map[string]bool{}
	for i, result := range results {
		kept[ids[i]] = result.StoreSeq == x.locate(ids[i]).Sequence && result.Omitted == ""
	}
	return kept
}

// mayBeMember is false if no member has so high a sequence. An unknown sequence is 0.
func (t *Tracker) mayBeMember(sequence int64) bool {
	return t.watchedEpoch.Load() != uint64(t.options.Epoch()) || max(sequence, 1) <= t.watched.Load()
}

func (x *transaction) announce(in *Intent) error {
	s := &in.submission
	var b *Batch
	if s.Name != "" {
		b = x.named(ID(s.Owner, s.Name))
	}
	x.sealIfStepExists(b)
	parentCancelled := x.isCancelled(s.Parent)
	if b == nil && parentCancelled {
		return ErrCancelled
	}
	// The batch must have its parent and its key before a job is stored.
	ofJobOrFanOut := s.Parent != "" || s.FanOut
	if ofJobOrFanOut && s.Name != "" && !s.Replace {
		if b == nil {
			b = x.createEmpty(s.Owner, s.Name)
		}
		x.setParent(b, s.Parent)
		x.keyIDs(in, b)
	}
	in.batches = x.concerned(s)
	in.Known = x.known(s, b)
	s.Jobs = slices.DeleteFunc(slices.Clone(s.Jobs), func(job Job) bool { return in.Known[job.MessageID].ID != "" })
	// A fan-out that adds nothing is no submitter to stop, so that its parent can go on.
	onlyRepeats := s.FanOut && len(s.Jobs) == 0
	cancelled := parentCancelled || s.cancelled(b)
	if cancelled && !onlyRepeats {
		return ErrCancelled
	}
	if err := x.checkSeal(b, s.Jobs); err != nil {
		return err
	}
	if len(in.batches) == 0 || len(s.Jobs) == 0 || x.err != nil {
		return nil //nolint:nilerr // the transaction reports it
	}
	for id := range in.batches {
		if held := x.named(id); held != nil && held.Reclose {
			held.UpdatedAt = x.now // its client is alive
		}
	}
	part := *s
	for part.Jobs = range slices.Chunk(s.Jobs, intentSize) {
		x.announced++
		key := intentKey(x.options.Epoch(), x.announced)
		in.keys, x.written[key] = append(in.keys, key), encode(&part)
	}
	x.register(in)
	return nil
}

// concerned returns the ids of the batches that a submission can change.
func (x *transaction) concerned(s *Submission) map[string]bool {
	ids := map[string]bool{}
	if s.Name != "" {
		ids[ID(s.Owner, s.Name)] = true
	}
	if s.Replace || s.Redrive {
		x.prefetchJobs(idsOf(s.Jobs))
		for _, job := range s.Jobs {
			if m := x.locate(job.MessageID); m.Member != nil {
				ids[m.batch.ID()] = true
			}
		}
	}
	return ids
}

// known returns the records that answer jobs of a submission in place of the queue. b can be nil.
func (x *transaction) known(s *Submission, b *Batch) map[string]Member {
	switch {
	case b != nil && (s.FanOut || b.sealed()) && !s.Replace:
		known := map[string]Member{}
		for _, m := range x.acknowledged(x.membersAmong(b, s.Jobs)) {
			known[m.ID] = m
		}
		return known
	case s.Resume:
		return x.succeeded(s.Jobs, func(of *Batch) bool { return s.AnyBatch || of == b })
	}
	return nil
}

// acknowledged removes the records whose jobs are not acknowledged. Their repeats must reach the queue,
// which otherwise keeps them as orphans.
func (x *transaction) acknowledged(records []Member) []Member {
	orphans := map[queue.JobRef]bool{}
	for _, job := range describeJobs(x, records, func(m Member) int64 { return m.Sequence }) {
		orphans[job.JobRef] = !job.Accepted
	}
	return slices.DeleteFunc(records, func(m Member) bool { return orphans[m.Ref()] && !m.Corrected })
}

// succeeded returns the records of the jobs that have succeeded with the same content, in a batch
// that counts.
func (x *transaction) succeeded(jobs []Job, counts func(*Batch) bool) map[string]Member {
	x.prefetchJobs(idsOf(jobs))
	records, edited := map[string]Member{}, map[string]bool{}
	for _, job := range jobs {
		if m := x.locate(job.MessageID); m.Member != nil && counts(m.batch) && m.State == queue.StatusConfirmed && m.Digest == job.Digest {
			records[job.MessageID] = *m.Member
		} else {
			edited[job.MessageID] = true
		}
	}
	maps.DeleteFunc(records, func(id string, _ Member) bool { return edited[id] }) // an id can occur twice
	return records
}

// Finish makes the stored jobs members, and returns when that is durable. If undecided is set, more of
// the announced jobs may be stored, and the tracker adds those later. It does the same after an error.
func (in *Intent) Finish(ctx context.Context, stored []Job, undecided bool) error {
	if len(in.keys) == 0 {
		return nil
	}
	// The jobs are stored, so they join even if their submitter has gone.
	_, err := in.tracker.update(context.WithoutCancel(ctx), len(stored), func(x *transaction) *Batch {
		x.add(in.submission, stored)
		if !undecided {
			x.end(in)
		}
		return nil
	})
	if err != nil || undecided {
		in.abandon()
	}
	return err
}

// Release ends an intent that adds no member, such as that of a redrive whose outcome Redriven has
// noted. It does not block.
func (in *Intent) Release() {
	in.submission.Jobs = nil
	in.abandon()
}

func (in *Intent) abandon() {
	if len(in.keys) == 0 {
		return
	}
	t := in.tracker
	t.mu.Lock()
	defer t.mu.Unlock()
	in.abandoned, t.resolving = true, true
	signal(t.changed)
}

func (t *Tracker) register(in *Intent) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.intents[in.keys[0]] = in
}

// forget drops an intent that has no records any more.
func (t *Tracker) forget(in *Intent) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.forgetLocked(in)
}

func (t *Tracker) forgetLocked(in *Intent) {
	if len(in.keys) > 0 {
		delete(t.intents, in.keys[0])
		close(in.ended)
	}
}

// end removes an intent, and lets the commit complete the batches that have waited for it.
func (x *transaction) end(in *Intent) {
	for _, key := range in.keys {
		x.written[key] = nil
	}
	for id := range in.batches {
		x.named(id)
	}
	x.ended = append(x.ended, in)
}

// selectIntents returns the matching intents, the oldest first. match runs under t.mu.
func (t *Tracker) selectIntents(match func(*Intent) bool) (found []*Intent) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, in := range t.intents {
		if match(in) {
			found = append(found, in)
		}
	}
	slices.SortFunc(found, func(a, b *Intent) int { return strings.Compare(a.keys[0], b.keys[0]) })
	return found
}

// awaitsJobs reports whether an intent concerns a batch after this transaction.
func (x *transaction) awaitsJobs(b *Batch) bool {
	id := b.ID()
	return len(x.selectIntents(func(in *Intent) bool { return in.batches[id] && !slices.Contains(x.ended, in) })) > 0
}

// AwaitJoins returns once the jobs that were announced for a batch have joined it, or were not stored.
func (t *Tracker) AwaitJoins(ctx context.Context, id string) error {
	return t.awaitIntents(ctx, func(in *Intent) bool { return in.batches[id] })
}

// AwaitJoinsNamed is AwaitJoins for the batches that have a name, whoever owns them.
func (t *Tracker) AwaitJoinsNamed(ctx context.Context, name string) error {
	return t.awaitIntents(ctx, func(in *Intent) bool { return in.submission.Name == name })
}

func (t *Tracker) awaitIntents(ctx context.Context, match func(*Intent) bool) error {
	if err := t.Flush(ctx); err != nil && !errors.Is(err, queue.ErrFull) {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, joinTimeout, errJoining)
	defer cancel()
	mayJoin := func(in *Intent) bool { return match(in) && (!in.abandoned || len(in.submission.Jobs) > 0) }
	for _, in := range t.selectIntents(mayJoin) {
		select {
		case <-in.ended:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// loadIntents takes over the intents that an earlier producer has left.
func (t *Tracker) loadIntents(ctx context.Context) error {
	records, err := t.listRecords(ctx, firstIntentKey, lastIntentKey, math.MaxInt32)
	if err != nil {
		return err
	}
	for _, record := range records {
		if len(t.selectIntents(func(in *Intent) bool { return slices.Contains(in.keys, record.Key) })) > 0 {
			continue
		}
		x := t.begin(ctx)
		in := &Intent{tracker: t, submission: decodeSubmission(record.Value), keys: []string{record.Key}, ended: make(chan struct{})}
		in.batches = x.concerned(&in.submission)
		if x.err != nil {
			return x.err
		}
		t.register(in)
		in.abandon()
	}
	return nil
}

// resolveIntents ends the abandoned intents whose jobs can no longer be written. It returns those
// without jobs instead, since they need no transaction of their own.
func (t *Tracker) resolveIntents(ctx context.Context, epoch queue.Epoch) (empty []*Intent, err error) {
	for _, in := range t.selectIntents(func(in *Intent) bool { return in.abandoned }) {
		if len(in.submission.Jobs) == 0 {
			empty = append(empty, in)
			continue
		}
		switch storing, err := t.options.Storing(ctx, idsOf(in.submission.Jobs)); {
		case err != nil:
			return nil, err
		case storing:
			continue
		}
		x := t.begin(ctx)
		x.resolve(in.submission)
		x.end(in)
		if err := x.commit(epoch); err != nil {
			return nil, err
		}
	}
	return empty, nil
}

// resolve does for the jobs that the queue has what a repeat of the submission would do.
func (x *transaction) resolve(s Submission) {
	if s.Redrive {
		changes := map[string]change{}
		for _, job := range s.Jobs {
			changes[job.MessageID] = change{redriven: true}
		}
		x.apply(changes)
		return
	}
	var stored []Job
	for _, job := range s.Jobs {
		state, ok, err := x.options.Queue.Lookup(x.ctx, job.MessageID)
		if err != nil {
			x.err = err
			return
		}
		if ok && ShortDigest(state.Digest) == job.Digest {
			job.StoreSeq = state.StoreSeq
			stored = append(stored, job)
		}
	}
	x.add(s, stored)
}
