package endpoint

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/workpulling/workpulling/runtime/arguments"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	// One read takes at most argumentsPerRead jobs, and ends with the payload that reaches payloadBytesPerRead.
	argumentsPerRead    = 500
	payloadBytesPerRead = 1 << 20
	// maxListedPayload keeps a list fast, because a queue can only read a payload whole.
	maxListedPayload = 256 << 10
)

// jobArguments is a job with the data that its handler receives, from its payload or its kept input.
type jobArguments struct {
	queue.JobInput
	data []byte
	// known is false if the data is gone.
	known, damaged bool
}

func argumentsOf(job queue.JobInput) jobArguments {
	return jobArguments{JobInput: job, data: job.Input.Payload(), known: len(job.Input.Data) > 0}
}

// Arguments returns the start of the data of those of the jobs that have text, newest first.
func (p *Producer) Arguments(ctx context.Context, sequences []int64) (excerpts []jobjson.Arguments, _ error) {
	sequences = slices.Sorted(slices.Values(sequences))
	selects := func(job *queue.JobInfo) bool {
		_, asked := slices.BinarySearch(sequences, job.StoreSeq)
		return asked && job.PayloadBytes <= maxListedPayload
	}
	for len(sequences) > 0 {
		before := sequences[len(sequences)-1] + 1
		first, _ := slices.BinarySearch(sequences, before-argumentsPerRead)
		jobs, next, err := p.queue.readArguments(ctx, before, int(before-sequences[first]), selects)
		if err != nil {
			return nil, queueError("reading the arguments of jobs", err)
		}
		for _, job := range jobs {
			if text := arguments.Excerpt(job.data); text != "" {
				excerpts = append(excerpts, jobjson.Arguments{Sequence: job.StoreSeq, Text: text})
			}
		}
		rest, _ := slices.BinarySearch(sequences, next)
		sequences = sequences[:rest]
	}
	return excerpts, nil
}

// readArguments examines at most limit jobs below the sequence before, or the newest if that is 0, and
// returns the selected ones, newest first. next is the before of the following call, or 0 at the end.
func (q *flowQueue) readArguments(ctx context.Context, before int64, limit int, selects func(*queue.JobInfo) bool) (
	jobs []jobArguments, next int64, _ error,
) {
	page, err := q.ScanInputs(ctx, cmp.Or(before, math.MaxInt64), limit)
	if err != nil {
		return nil, 0, err
	}
	jobs = make([]jobArguments, 0, len(page.Jobs))
	var withPayload []*jobArguments
	payloadBytes := 0
	for i := range page.Jobs {
		job := &page.Jobs[i]
		if payloadBytes >= payloadBytesPerRead {
			page.Next = job.StoreSeq + 1
			break
		}
		if !selects(&job.JobInfo) {
			continue
		}
		jobs = append(jobs, argumentsOf(*job))
		if job.Status == queue.StatusStored || job.Status == queue.StatusDeadLettered {
			withPayload = append(withPayload, &jobs[len(jobs)-1])
			payloadBytes += job.PayloadBytes
		}
	}
	return jobs, page.Next, q.addPayloads(ctx, withPayload)
}

func (q *flowQueue) addPayloads(ctx context.Context, jobs []*jobArguments) error {
	if len(jobs) == 0 {
		return nil
	}
	stored, err := q.ReadJobs(ctx, mapped(jobs, func(job *jobArguments) int64 { return job.StoreSeq }))
	if damage, ok := errors.AsType[*queue.DamagedError](err); ok {
		if i := slices.IndexFunc(jobs, func(job *jobArguments) bool { return job.StoreSeq == damage.StoreSeq }); i >= 0 {
			jobs[i].damaged = true
			return q.addPayloads(ctx, slices.Delete(jobs, i, i+1))
		}
	}
	if err != nil {
		return err
	}
	var ended []*jobArguments
	for i, job := range jobs[:len(stored)] {
		if stored[i].MessageID == "" {
			ended = append(ended, job)
		} else {
			job.data, job.known = stored[i].Data(), true
		}
	}
	if err := q.readAgain(ctx, ended); err != nil {
		return err
	}
	return q.addPayloads(ctx, jobs[len(stored):]) // large checkpoints end a read early
}

// readAgain updates jobs, newest first, that have ended since they were described. A success may have kept its input.
func (q *flowQueue) readAgain(ctx context.Context, jobs []*jobArguments) error {
	for len(jobs) > 0 {
		span := jobs[0].StoreSeq - jobs[len(jobs)-1].StoreSeq + 1
		page, err := q.ScanInputs(ctx, jobs[0].StoreSeq+1, int(min(span, argumentsPerRead)))
		if err != nil {
			return err
		}
		for ; len(jobs) > 0 && jobs[0].StoreSeq >= page.Next; jobs = jobs[1:] {
			if i := slices.IndexFunc(page.Jobs, func(now queue.JobInput) bool { return now.JobRef == jobs[0].JobRef }); i >= 0 {
				*jobs[0] = argumentsOf(page.Jobs[i])
			}
		}
	}
	return nil
}
