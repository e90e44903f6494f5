package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/base/posix"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/codec"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// SalvageOptions configure Salvage. All are required.
type SalvageOptions struct {
	Dir string
	// Digest is the function that the jobs were stored with. It verifies the jobs of a damaged write,
	// and gives a digest to a job of which only the bytes are left.
	Digest func(protocol.Job) queue.Digest
	// Report receives one sentence for each loss or doubt. It is not called for a sound queue.
	Report func(string)
}

// Salvage calls read with all that can be read of a damaged, incomplete or mismatched directory. It
// writes nothing. A job that may be unfinished is pending, so it may run again. Unlike Export, it
// keeps an index of all jobs in memory.
func Salvage(ctx context.Context, options SalvageOptions, read func(queue.Snapshot) error) error {
	if err := posix.Require("a Local queue"); err != nil {
		return err
	}
	s := &salvage{SalvageOptions: options, journalJobs: map[queue.JobRef][]byte{}, unverified: map[queue.JobRef][]byte{}}
	if err := checkQueueDir(s.Dir); err != nil {
		return err
	}
	if unlock, err := lockDirShared(s.Dir); errors.Is(err, ErrLocked) {
		s.reportf("Unless the flow is halted, the files may change while they are read (%v).", err)
	} else if err == nil {
		defer unlock()
	}
	tree, size, err := s.open(fileName)
	if err != nil {
		return err
	}
	defer tree.Close()
	s.tree = scanTree(ctx, tree, size)
	if err := ctx.Err(); err != nil {
		return err
	}
	s.mergeTree(size)
	journal, size, err := s.open(journalName)
	if err != nil {
		return err
	}
	defer journal.Close()
	s.mergeJournal(scanJournal(journal, size), size)
	s.rebuildEntries()
	return read(s.snapshot(ctx))
}

type salvage struct {
	SalvageOptions
	tree *treeScanner

	entries     map[int64]*ledger.Entry // nil for an id that the journal says is forgotten
	journalJobs map[queue.JobRef][]byte
	unverified  map[queue.JobRef][]byte // jobs of groups that fail their checksum
	journal     memtable                // the attachments of the groups that the tree lacks
	audit       map[uint64]queue.AuditLine
	state       state
	modified    time.Time // of the newer file
}

func (s *salvage) reportf(format string, args ...any) { s.Report(fmt.Sprintf(format, args...)) }

// open reads a missing file as an empty one.
func (s *salvage) open(name string) (*os.File, int64, error) {
	path := filepath.Join(s.Dir, name)
	info, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		file, err := os.Open(os.DevNull)
		return file, 0, err
	} else if err != nil {
		return nil, 0, err
	}
	if info.ModTime().After(s.modified) {
		s.modified = info.ModTime()
	}
	file, err := os.Open(path)
	return file, info.Size(), err
}

// mergeTree adds to the tree's live records those loose ones that no intact bucket contradicts.
func (s *salvage) mergeTree(size int64) {
	t := s.tree
	switch damaged := t.damagedBuckets(); {
	case size == 0:
		s.reportf("%s is missing or empty: only the jobs in %s are left.", fileName, journalName)
	case len(damaged) > 0:
		s.reportf("%s is damaged (in: %s). Older copies of records were used where needed, so finished jobs may run again.",
			fileName, strings.Join(damaged, ", "))
	}
	if t.validMetas == 1 {
		s.reportf("One of the two headers of %s is damaged: its last write is lost, unless %s still has it.", fileName, journalName)
	}
	if t.format > Format {
		s.reportf("%s has the unknown format %d. If a newer release wrote it, salvage it with that release.", fileName, t.format)
	}
	s.entries, s.audit, s.state = t.live.entries, t.live.audit, *cmp.Or(t.live.state, t.loose.state, &state{})
	maps.Copy(s.audit, t.loose.audit)
	names := map[bucket][]byte{rows: bucketRows, dead: bucketDead, tombs: bucketTombs}
	for seq, e := range t.loose.entries {
		_, hasJob := t.live.parts[partID(partKey(seqKey(seq), 0))]
		switch {
		case s.entries[seq] != nil, t.intact[string(names[bucketOf(e.Status)])]:
		case t.intact[string(bucketIDs)] && t.ids[seq] == "": // forgotten since
		case t.intact[string(bucketJobs)] && !e.Settled() && !hasJob: // finished since
		default:
			s.entries[seq] = e
		}
	}
	s.mergeTreeAttachments()
}

// journalSeed returns the seed of sound groups, and the number of the last group that the tree has.
func (s *salvage) journalSeed(groups []journalGroup, size int64) (seed uint32, last uint64) {
	meta := &s.tree.live
	if meta.layout == nil {
		meta = &s.tree.loose
	}
	common, votes := commonSeed(groups)
	if meta.layout == nil {
		if votes == 1 {
			s.reportf("%s has only one readable write, which cannot be verified without %s.", journalName, fileName)
		}
		return common, 0
	}
	seed, last = crc32.Checksum(meta.layout.salt[:], codec.Castagnoli), meta.mark.number
	const consequence = "Jobs stored after sequence %d may be lost, and finished jobs may run again."
	switch {
	case size < 2*meta.layout.half && (votes == 0 || common == seed):
		s.reportf("%s is missing or cut off. "+consequence, journalName, s.state.cursor)
	case votes > 0 && !slices.ContainsFunc(groups, func(g journalGroup) bool { return g.seed == seed }):
		s.reportf("%s belongs to another queue and was not used; to salvage it, copy it alone into an empty directory. "+consequence,
			journalName, s.state.cursor)
	case last > 0 && !slices.ContainsFunc(groups, func(g journalGroup) bool { return g.number >= last }):
		s.reportf("%s is older than %s. "+consequence, journalName, fileName, s.state.cursor)
	}
	return seed, last
}

func (s *salvage) mergeJournal(groups []journalGroup, size int64) {
	seed, last := s.journalSeed(groups, size)
	own := slices.ContainsFunc(groups, func(g journalGroup) bool { return g.seed == seed })
	for _, g := range groups {
		if g.changes == nil {
			continue
		}
		if g.seed != seed {
			s.mergeDamagedGroup(g.changes, own && g.number > last)
			continue
		}
		before := g.changes.state.cursor
		for i := range g.changes.rows {
			r := &g.changes.rows[i]
			if r.job != nil { // also of groups that the tree has: its copy may be damaged
				s.journalJobs[r.JobRef], before = r.job, min(before, r.StoreSeq-1)
			}
			switch known := s.entries[r.StoreSeq]; {
			case g.number <= last:
			case r.deleted:
				s.entries[r.StoreSeq] = nil
			case known == nil || !known.Settled() || r.Settled():
				s.entries[r.StoreSeq] = &r.Entry
			}
		}
		if g.number <= last {
			continue
		}
		if g.number > last+1 {
			s.reportf("The writes %d to %d are damaged or in neither file: jobs that they finished run again.", last+1, g.number-1)
			if lost := s.countUnknown(s.state.cursor+1, before); lost > 0 {
				s.reportf("They stored the jobs with sequences %d to %d, of which %d are lost unless they had finished.", s.state.cursor+1, before, lost)
			}
		}
		last, s.state = g.number, g.changes.state
		s.journal.attachAll(g.changes)
		for _, line := range g.changes.audit {
			s.audit[line.Number] = line
		}
	}
	if slices.ContainsFunc(groups, func(g journalGroup) bool { return g.number == last+1 }) {
		s.reportf("The last write in %s is damaged. Unless a crash interrupted it, jobs after sequence %d may be lost.", journalName, s.state.cursor)
	}
}

// mergeDamagedGroup keeps the jobs of a group that fails its checksum; their digests decide later
// which are intact. If the group is the next one of this queue, its new jobs become pending.
func (s *salvage) mergeDamagedGroup(c *changes, next bool) {
	for i := range c.rows {
		r := &c.rows[i]
		job, err := decodeJob(r.job)
		if err != nil || job.MessageID != r.MessageID {
			continue
		}
		s.unverified[r.JobRef] = r.job
		if _, known := s.entries[r.StoreSeq]; next && !known && r.StoreSeq > s.state.cursor && r.StoreSeq <= c.state.cursor {
			s.entries[r.StoreSeq] = s.pendingEntry(r.StoreSeq, r.Digest, job)
		}
	}
}

// countUnknown counts the sequences from first to last that have no entry.
func (s *salvage) countUnknown(first, last int64) int64 {
	unknown := last - first + 1
	for seq := range s.entries {
		if first <= seq && seq <= last {
			unknown--
		}
	}
	return unknown
}

// rebuildEntries makes pending jobs of payloads that have lost their entries, and reports the ids
// of which nothing is left.
func (s *salvage) rebuildEntries() {
	t, missing := s.tree, map[int64]bool{}
	for seq := range t.ids {
		missing[seq] = true
	}
	for part := range t.live.parts {
		missing[keySeq(part[:8])] = true
	}
	if !t.intact[string(bucketJobs)] && !t.intact[string(bucketIDs)] {
		for part := range t.loose.parts {
			missing[keySeq(part[:8])] = true
		}
	}
	for seq := range s.entries {
		delete(missing, seq)
	}
	for _, seq := range slices.Sorted(maps.Keys(missing)) {
		_, hasJob := t.live.parts[partID(partKey(seqKey(seq), 0))]
		switch job := s.job(queue.JobRef{MessageID: t.ids[seq], StoreSeq: seq}); {
		case !hasJob && t.intact[string(bucketJobs)]:
			s.reportf("Job %d (id %q) had finished, but its id is lost: a repeated submission would run.", seq, t.ids[seq])
		case job.MessageID == "":
			s.reportf("Job %d (id %q) is lost, unless it had finished.", seq, t.ids[seq])
		default:
			s.reportf("Job %d (id %q) has lost its state and attempts, and is pending.", seq, job.MessageID)
			s.entries[seq] = s.pendingEntry(seq, s.Digest(job), job)
		}
	}
}

// pendingEntry stands in for a lost entry. The options come from the job's headers, so a delay starts
// again. A final step waits for its batch again.
func (s *salvage) pendingEntry(seq int64, digest queue.Digest, job protocol.Job) *ledger.Entry {
	e := &ledger.Entry{
		MessageID: job.MessageID, StoreSeq: seq, Digest: digest, Status: ledger.Stored, Accepted: true, StoredAt: s.modified,
	}
	var d ledger.Details
	if schedule, _ := protocol.ParseSchedule(job.Headers, s.modified); schedule != nil {
		d.Schedule = *schedule
	}
	d.Schedule.Held = strings.HasPrefix(job.MessageID, protocol.FinalStepPrefix)
	e.Details = ledger.NewDetails(d)
	return e
}

// job returns an empty job if no sound copy is left. The id of ref may be unknown.
func (s *salvage) job(ref queue.JobRef) protocol.Job {
	fields := s.journalJobs[ref]
	if fields == nil {
		fields, _ = decodeParts(seqKey(ref.StoreSeq), s.tree.part)
	}
	if job, err := decodeJob(fields); err == nil && (ref.MessageID == "" || job.MessageID == ref.MessageID) {
		return job
	}
	return protocol.Job{}
}

// jobOf is job, with a damaged group's copy as the last resort.
func (s *salvage) jobOf(e *ledger.Entry) protocol.Job {
	if job := s.job(e.JobRef); job.MessageID != "" {
		return job
	}
	if job, err := decodeJob(s.unverified[e.JobRef]); err == nil && s.Digest(job) == e.Digest && job.Validate(protocol.MaxPayloadBytes) == nil {
		return job
	}
	return protocol.Job{}
}

// maxNamedJobs bounds the report of lost payloads. The export lists them all as dead letters.
const maxNamedJobs = 20

func (s *salvage) snapshot(ctx context.Context) queue.Snapshot {
	newest := make(map[string]int64, len(s.entries)) // an id is stored again only after it has finished
	cursor := s.state.cursor
	for seq, e := range s.entries {
		if e != nil {
			newest[e.MessageID], cursor = max(newest[e.MessageID], seq), max(cursor, seq)
		}
	}
	seqs := slices.Sorted(maps.Values(newest))
	audit := slices.SortedFunc(maps.Values(s.audit), func(a, b queue.AuditLine) int { return cmp.Compare(a.Number, b.Number) })
	records := func(yield func(queue.Record, error) bool) {
		unfinished, damaged := int64(0), 0
		for _, seq := range seqs {
			e, job := s.entries[seq], protocol.Job{}
			if !e.Settled() {
				unfinished++
				job = s.jobOf(e)
				if job.MessageID == "" {
					damaged++
					if damaged <= maxNamedJobs {
						s.reportf("Job %d (id %q) has lost its payload, and is a dead letter.", seq, e.MessageID)
					}
				}
			}
			if err := ctx.Err(); !yield(attachmentReader(s.attachment).record(e, job), err) || err != nil {
				return
			}
		}
		if damaged > maxNamedJobs {
			s.reportf("%d more jobs have lost their payloads, and are dead letters.", damaged-maxNamedJobs)
		}
		if want := s.state.stored + s.state.dead; unfinished < want {
			s.reportf("The queue counted %d unfinished jobs; %d of them were not found.", want, want-unfinished)
		}
	}
	snapshot := queue.Snapshot{Cursor: cursor, Audit: audit[max(len(audit)-queue.MaxAuditLines, 0):], Records: records}
	snapshot.Metadata = s.metadata(ctx)
	snapshot.Results = s.results(ctx, seqs, cursor)
	s.addCallbacks(ctx, &snapshot)
	return snapshot
}
