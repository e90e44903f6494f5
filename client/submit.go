package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/url"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/sync/semaphore"

	"github.com/workpulling/workpulling/internal/base/timetext"
	"github.com/workpulling/workpulling/internal/kube/access"
	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/jobjson"
)

// Submission is a job to submit.
type Submission struct {
	// ID is required, and unique within the source. A repeated ID adds no job within the flow's
	// deduplication window.
	ID string
	// ContentType is application/octet-stream if empty.
	ContentType string
	Payload     []byte
	// File is the name of the file that the job was made of. The job's batch keeps it for its results.
	File string

	// NotBefore is the earliest start. Delay sets it relative to the job's arrival instead.
	NotBefore time.Time
	Delay     time.Duration
	// Expires is when a job that waits, also for a retry, becomes a dead letter. ExpiresIn sets it relative to
	// the job's arrival instead.
	Expires   time.Time
	ExpiresIn time.Duration
	// Priority is high, normal or low.
	Priority string
	Key      string
}

// SubmitOptions configure one call of Submit, on whose goroutine the functions run.
type SubmitOptions struct {
	// Source is the CloudEvents source of the jobs, and the scope of their ids. The default is the
	// caller's name, so that two people never collide unless they choose the same source.
	Source string
	// AppIDs makes each ID that of the job, without a source, as when the flow's app submits it.
	AppIDs bool
	// Type is the CloudEvents type of the jobs, such as the name of a task. The default is dev.workpulling.job.
	Type string
	// Replace puts each job in the place of an earlier one with its id that waits, was cancelled or is a
	// dead letter. Its receipt is then New. A job that runs, or whose success is on record, is left alone.
	Replace bool
	// Batch, unless empty, names the batch that the jobs join; close it with CloseBatch. In a cluster, the
	// caller's name and a "/" precede it.
	Batch string
	// Resume skips each job that has succeeded in any batch with the same id and content, however long
	// ago. Its receipt is that of a repeat. Without it, Submit skips the batch's own successes if that is
	// Resumable when it starts.
	Resume bool
	// CompareOnly stores nothing. A job is refused with the problem "id-reused" if the job with its id has
	// succeeded with other content, or is one of several and has another File.
	// A receipt has a Sequence if the flow or a batch knows the id.
	CompareOnly bool
	// StopAtChange ends Submit with that refusal, and stores no later job. It is for replacing jobs whose
	// ids are positions, where such a job means that the rows have moved.
	StopAtChange bool
	// OnStart receives the batch as it is before the first job, which is the zero value for a new one.
	OnStart func(batch Batch, resumes bool)
	// OnReceipt receives the answer to each job, in the order of the jobs.
	OnReceipt func(Receipt)
	// OnWait is told why Submit is about to wait, such as for room in the backlog.
	OnWait func(cause error)
}

// Receipt is the answer to one Submission.
type Receipt struct {
	// Index is the position of the Submission, from 0.
	Index int `json:"index"`
	// ID is the job's id in the flow, which includes the source.
	ID       string `json:"id"`
	Sequence int64  `json:"sequence,omitempty"`
	// State is that of a Job. New is false if the flow knew the id already.
	State string `json:"state,omitempty"`
	New   bool   `json:"new"`
	// ContentUnchecked is set if Replace found only the result of the id, which may be that of other content.
	ContentUnchecked bool `json:"contentUnchecked,omitempty"`
	// Error says why the job was refused. Repeating it cannot help.
	Error *Error `json:"error,omitempty"`
}

// SubmitCounts count the receipts of a Submit.
type SubmitCounts struct {
	New     int `json:"new"`
	Known   int `json:"known"`
	Refused int `json:"refused"`
}

// Submit stores jobs in order and in bounded memory. It waits for as long as the flow has no room,
// and for two minutes while no producer answers. A refused job is counted and does not stop it.
// Without OnReceipt, the first refusal is the error once the other jobs are stored. After
// any other error, jobs without a receipt may or may not be stored, and submitting them again is safe.
// If the whole batch is cancelled meanwhile, the error has the problem "batch-cancelled".
//
// Submit reads ahead in jobs on another goroutine, and copies each Submission before it asks for the
// next. After an error it leaves a blocked sequence behind, and reads nothing that it yields later.
func (f *Flow) Submit(ctx context.Context, jobs iter.Seq[Submission], options SubmitOptions) (SubmitCounts, error) {
	if options.Replace { // only an admin may replace a dead letter
		ctx = access.WithAdminAdvice(ctx)
	}
	source, err := options.Source, f.checkName()
	if source == "" && err == nil {
		source, err = f.defaultSource(ctx)
	}
	if options.Batch != "" && err == nil {
		options.Batch, err = f.batchName(ctx, options.Batch)
	}
	if err != nil {
		return SubmitCounts{}, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &submitter{
		flow: f, options: options, memory: semaphore.NewWeighted(readAheadBytes),
		retries: retries{clock: f.client.clock, patient: true, onWait: options.OnWait},
	}
	if err := s.begin(ctx); err != nil {
		return SubmitCounts{}, err
	}
	encoded := make(chan *line, chunkLines)
	go s.encode(ctx, jobs, source, encoded)
	err = s.run(ctx, encoded)
	cancel()
	s.awaitEncoder(encoded)
	if refused := s.firstRefusal; err == nil && refused != nil && options.OnReceipt == nil {
		err = fmt.Errorf("%d of the jobs were refused, first the one at index %d: %w", s.counts.Refused, refused.Index, refused.Error)
	}
	return s.counts, err
}

// defaultSource returns the caller's name as a URI reference.
func (f *Flow) defaultSource(ctx context.Context) (string, error) {
	user, err := f.client.backend.user(ctx)
	source := url.PathEscape(user)
	if _, invalid := url.Parse(source); invalid != nil { // what precedes a colon is no scheme
		source = strings.ReplaceAll(source, ":", "%3A")
	}
	return source, err
}

// event is a Submission as a CloudEvent.
type event struct {
	SpecVersion string `json:"specversion"`
	Type        string `json:"type"`
	Source      string `json:"source"`
	ID          string `json:"id"`
	ContentType string `json:"datacontenttype,omitempty"`
	Data        []byte `json:"data_base64,omitempty"`
	eventOptions
}

type eventOptions struct {
	NotBefore string `json:"workpullingnotbefore,omitempty"`
	Delay     string `json:"workpullingdelay,omitempty"`
	Expires   string `json:"workpullingexpires,omitempty"`
	Priority  string `json:"workpullingpriority,omitempty"`
	Key       string `json:"workpullingkey,omitempty"`
}

// newLine encodes a job, or refuses one that the encoding would change.
func newLine(index int, source, eventType string, job Submission) *line {
	l := &line{keyed: job.Key != "", receipt: Receipt{Index: index}}
	switch {
	case !utf8.ValidString(job.ID) || !utf8.ValidString(job.Key) || !utf8.ValidString(eventType):
		l.receipt.Error = errorf(ErrInvalid, "the id, the key and the type of a job must be UTF-8")
	case !job.Expires.IsZero() && job.ExpiresIn != 0:
		l.receipt.Error = errorf(ErrInvalid, "a job cannot expire both at a time and after a duration")
	default:
		options := eventOptions{
			NotBefore: timetext.FormatTime(job.NotBefore), Delay: timetext.FormatDuration(job.Delay), Priority: job.Priority, Key: job.Key,
			Expires: cmp.Or(timetext.FormatTime(job.Expires), timetext.FormatDuration(job.ExpiresIn)),
		}
		eventType = cmp.Or(eventType, jobjson.DefaultType)
		l.raw, _ = json.Marshal(event{"1.0", eventType, source, job.ID, job.ContentType, job.Payload, options}) // strings cannot fail
		l.raw = append(l.raw, '\n')
	}
	if job.File != "" {
		l.file, _ = json.Marshal(batches.FileName(job.File)) // strings cannot fail
	}
	l.answered = l.receipt.Error != nil
	return l
}
