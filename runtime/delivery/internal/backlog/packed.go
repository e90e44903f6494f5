package backlog

import (
	"encoding/binary"
	"hash/fnv"
	"iter"
	"sort"

	"github.com/workpulling/workpulling/runtime/delivery/internal/container"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Packed holds jobs in store order, in a few bytes each and without a pointer for each, so that a
// backlog of millions is small and costs the garbage collector nothing. The zero value is empty.
type Packed struct {
	runs container.Deque[packedRun] // the first is never empty
	jobs int
	totals
}

// packedJob is what is kept of a packed job. Its id, headers and payload come back with its read.
type packedJob struct {
	Meta
	idHash uint16
}

// packedRun holds consecutive jobs: for each, two bytes of idHash and the packed Meta.
type packedRun struct {
	before int64 // the sequence that the first job counts from
	last   int64 // the sequence of the last job; in an empty run, before
	jobs   int
	bytes  []byte
}

// packedRunJobs bounds a run, and with it the scan that finds one job.
const packedRunJobs = 256

// hashID stands in for the id of a packed job. A queue that went back in time issues sequences
// again, and a worker's claim of the lost job must not match the new one. The queue compares the
// whole id, so a collision is a conflict and never a false confirm.
func hashID(messageID string) uint16 {
	sum := hash32(messageID)
	return uint16(sum ^ sum>>16)
}

func hash32(text string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(text))
	return h.Sum32()
}

// Add packs a job that is newer than every other.
func (p *Packed) Add(m Meta, messageID string) {
	j := packedJob{m, hashID(messageID)}
	p.jobs++
	p.add(&m, 1)
	if n := p.runs.End() - 1; p.runs.Len() > 0 && p.runs.At(n).jobs < packedRunJobs {
		r := p.runs.At(n)
		r.push(j)
		p.runs.Set(n, r)
		return
	}
	r := packedRun{before: m.Seq - 1, last: m.Seq - 1, bytes: make([]byte, 0, 5*packedRunJobs)}
	r.push(j)
	p.runs.Push(r)
}

// Take removes the job of a ref and returns it, if it is here.
func (p *Packed) Take(ref queue.JobRef) (Meta, bool) {
	j, ok := p.find(ref.StoreSeq)
	if !ok || j.idHash != hashID(ref.MessageID) {
		return Meta{}, false
	}
	p.remove(j.Seq)
	return j.Meta, true
}

// pop takes the oldest job; there must be one.
func (p *Packed) pop() packedJob {
	r := p.runs.Front()
	j := r.pop()
	p.runs.Set(p.runs.First(), r)
	p.removed(j)
	return j
}

// first returns the lowest sequence, or 0 if there is none.
func (p *Packed) first() int64 {
	if p.jobs == 0 {
		return 0
	}
	r := p.runs.Front()
	return r.pop().Seq
}

// find looks a job up without taking it.
func (p *Packed) find(seq int64) (packedJob, bool) {
	if p.jobs == 0 {
		return packedJob{}, false
	}
	for r := p.runs.At(p.runOf(seq)); r.jobs > 0; {
		if j := r.pop(); j.Seq >= seq {
			return j, j.Seq == seq
		}
	}
	return packedJob{}, false
}

// upTo returns the highest sequence at or before seq, or 0 if there is none.
func (p *Packed) upTo(seq int64) (found int64) {
	if p.jobs == 0 {
		return 0
	}
	for n := p.runOf(seq); n >= p.runs.First() && found == 0; n-- {
		for r := p.runs.At(n); r.jobs > 0; {
			if j := r.pop(); j.Seq <= seq {
				found = j.Seq
			}
		}
	}
	return found
}

// after yields the jobs above seq in ascending order.
func (p *Packed) after(seq int64) iter.Seq[Meta] {
	return func(yield func(Meta) bool) {
		for n := p.runOf(seq); p.runs.Has(n); n++ {
			for r := p.runs.At(n); r.jobs > 0; {
				if j := r.pop(); j.Seq > seq && !yield(j.Meta) {
					return
				}
			}
		}
	}
}

// remove takes out a job that find has found.
func (p *Packed) remove(seq int64) {
	n := p.runOf(seq)
	r := p.runs.At(n)
	rest := packedRun{before: r.before, last: r.before, bytes: make([]byte, 0, len(r.bytes))}
	var found packedJob
	for r.jobs > 0 {
		if j := r.pop(); j.Seq == seq {
			found = j
		} else {
			rest.push(j)
		}
	}
	p.runs.Set(n, rest)
	p.removed(found)
}

// removed counts a job out and drops the empty runs in front.
func (p *Packed) removed(j packedJob) {
	p.jobs--
	p.add(&j.Meta, -1)
	for p.runs.Len() > 0 && p.runs.Front().jobs == 0 {
		p.runs.Pop()
	}
}

// join appends the jobs of another list, which are all newer.
func (p *Packed) join(newer Packed) {
	for newer.runs.Len() > 0 {
		p.runs.Push(newer.runs.Pop())
	}
	p.jobs += newer.jobs
	p.bytes += newer.bytes
	p.retrying += newer.retrying
}

// runOf returns the number of the run that holds a sequence, if any does.
func (p *Packed) runOf(seq int64) int64 {
	first := p.runs.First()
	reaches := func(i int) bool { return p.runs.At(first+int64(i)).last >= seq }
	return first + int64(sort.Search(p.runs.Len()-1, reaches))
}

func (r *packedRun) push(j packedJob) {
	r.bytes = j.appendTo(binary.BigEndian.AppendUint16(r.bytes, j.idHash), r.last)
	r.last = j.Seq
	r.jobs++
}

func (r *packedRun) pop() packedJob {
	j := packedJob{idHash: binary.BigEndian.Uint16(r.bytes)}
	r.bytes = j.readFrom(r.bytes[2:], r.before)
	r.before = j.Seq
	r.jobs--
	return j
}
