package intake

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// Bounds of ?wait=confirmed.
const (
	defaultWait = 30 * time.Second
	maxWait     = jobs.MaxWait
)

func (i *Intake) submit(w http.ResponseWriter, r *http.Request, by jobs.Caller) error {
	wait, err := waitOf(r.URL.Query())
	if err != nil {
		return err
	}
	if err := checkRequestOptions(r.Header); err != nil {
		return err
	}
	from, err := i.senderOf(r, by)
	if err != nil {
		return err
	}
	kind := mediaType(r.Header)
	if kind == typeLines {
		r = r.WithContext(r.Context()) // a copy, because isStream replaces the body
		if stream, err := i.isStream(r); err != nil {
			return err
		} else if stream {
			return i.submitLines(w, r, from, wait)
		}
	}
	answers, err := i.readAndStore(w, r, kind, from, wait)
	if err != nil {
		return err
	}
	batch := kind == typeEventBatch
	if wait == 0 {
		defer acknowledge(answers)
		i.write(w, answers, batch)
		return nil
	}
	acknowledge(answers) // the submitter may disconnect during the wait
	i.awaitAll(r.Context(), by, wait, answers)
	i.write(w, answers, batch)
	return nil
}

// readAndStore stores the jobs of a request. It releases the body's memory on return, so that a wait
// for confirmation, which can take minutes, does not block other submitters.
func (i *Intake) readAndStore(w http.ResponseWriter, r *http.Request, kind string, from sender, wait time.Duration) ([]answer, error) {
	body, release, err := i.read(w, r, kind)
	if err != nil {
		return nil, err
	}
	defer release()
	jobs, err := decodeJobs(r.Header, kind, from.caller.Account(), body)
	if err != nil {
		return nil, err
	}
	extendDeadline(w, wait+i.options.StoreTimeout)
	switch {
	case from.replacedID != "":
		jobs[0] = jobs[0].withID(from.replacedID)
	case from.FinalStep:
		jobs[0] = jobs[0].withID(waits.FinalStepPrefix + batches.ID(from.caller.Owner(), from.Name))
	default:
		i.useAppIDs(r.Context(), from, jobs)
	}
	spans := i.startSpans(r.Context(), r.Header, jobs)
	answers := i.store(r.Context(), from, jobs)
	for n := range spans {
		spans.end(n, &answers[n])
	}
	return answers, nil
}

// waitOf returns how long to wait for the confirmation, 0 for not at all.
func waitOf(query url.Values) (time.Duration, error) {
	switch jobjson.CanonicalState(query.Get("wait")) {
	case "":
		return 0, nil
	case "confirmed":
	default:
		return 0, malformed("wait is %q; the only thing to wait for is \"confirmed\", also called \"succeeded\"", query.Get("wait"))
	}
	text := query.Get("timeout")
	if text == "" {
		return defaultWait, nil
	}
	wait, err := time.ParseDuration(text)
	if err != nil || wait <= 0 || wait > maxWait {
		return 0, malformed("timeout is a duration such as 30s, at most %s", maxWait)
	}
	return wait, nil
}

// extendDeadline replaces the server's timeouts for a slow request. It extends the read deadline
// too, because the server cancels the request when that passes.
func extendDeadline(w http.ResponseWriter, by time.Duration) {
	control := http.NewResponseController(w)
	at := time.Now().Add(by + 10*time.Second) //nolint:forbidigo // an I/O deadline
	_ = control.SetReadDeadline(at)
	_ = control.SetWriteDeadline(at)
}

// answer is what became of one job of a request. It holds no payload once it is acknowledged.
type answer = jobs.Entry

// store submits jobs as their sender asks.
func (i *Intake) store(ctx context.Context, from sender, jobs []decoded) []answer {
	ctx, cancel := context.WithTimeout(ctx, i.options.StoreTimeout)
	defer cancel()
	answers := make([]answer, len(jobs))
	limit := i.options.MaxPayload()
	for n := range jobs {
		d := &jobs[n]
		d.takeFileName()
		answers[n] = answer{Job: d.job, File: d.file, Err: d.err}
		if len(d.job.Payload) > limit && !from.compareOnly {
			answers[n].Err = i.payloadTooLarge(limit)
		}
	}
	// A stream can outlive a producer, so each group asks for it again.
	switch service, err := i.jobService(from.caller); {
	case err != nil:
		for n := range answers {
			answers[n].Err = cmp.Or(answers[n].Err, err)
		}
	case from.compareOnly:
		service.Compare(ctx, answers)
	default:
		service.Submit(ctx, from.Request, answers)
	}
	i.explainUnavailable(ctx, answers)
	for n := range answers { // they outlive the memory that is reserved for the payloads
		answers[n].Job = protocol.Job{MessageID: answers[n].Job.MessageID}
	}
	return answers
}

// explainUnavailable adds the cause to the answers if the queue is not loaded for lack of memory.
func (i *Intake) explainUnavailable(ctx context.Context, answers []answer) {
	unavailable := func(a answer) bool { return errors.Is(a.Err, endpoint.ErrUnavailable) }
	if i.options.LacksMemory == nil || !slices.ContainsFunc(answers, unavailable) || !i.options.LacksMemory(ctx) {
		return
	}
	for n := range answers {
		if unavailable(answers[n]) {
			answers[n].Err = errors.Join(answers[n].Err, queue.ErrNoMemory)
		}
	}
}

// acknowledge releases the receipts, so that the queue may eventually forget the ids of the jobs.
func acknowledge(answers []answer) {
	receipts := make([]*endpoint.Receipt, 0, len(answers))
	for n := range answers {
		if receipt := answers[n].Receipt; receipt != nil {
			answers[n].Receipt = nil
			receipts = append(receipts, receipt)
		}
	}
	endpoint.AcknowledgeAll(receipts)
}

// awaitAll waits for all unfinished jobs, with one shared deadline.
func (i *Intake) awaitAll(ctx context.Context, by jobs.Caller, wait time.Duration, answers []answer) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for n := range answers {
		if answers[n].Unfinished() {
			i.await(ctx, by, &answers[n])
		}
	}
}

// await waits until a job finishes or ctx ends.
func (i *Intake) await(ctx context.Context, by jobs.Caller, a *answer) {
	ref := queue.JobRef{MessageID: a.Stored.MessageID, StoreSeq: a.Stored.StoreSeq}
	var settled endpoint.Settled
	service, err := i.jobService(by)
	if err == nil {
		settled, err = service.Producer.Wait(ctx, ref)
	}
	switch {
	case errors.Is(err, endpoint.ErrNotFound):
		a.State = ""
		a.Err = kindUnavailable.because("The queue no longer has the job; it may have gone back to an earlier state. " +
			"Repeat the request with the same id.").after(unavailablePause)
	case err != nil && ctx.Err() == nil:
		a.Err = kindNotConfirmed.because("The producer stopped, or its queue failed, while the request waited. "+
			"Look the job up at the instance, or repeat the request with the same id, which is safe.").about(a.Job.MessageID, a.Stored.StoreSeq)
	case err != nil:
		a.Err = kindNotConfirmed.problem().about(a.Job.MessageID, a.Stored.StoreSeq)
	case settled.Cancelled:
		a.State, a.Err = queue.StatusCancelled, kindCancelled.problem().about(a.Job.MessageID, a.Stored.StoreSeq)
	case settled.DeadLettered:
		a.State = queue.StatusDeadLettered
		if a.Stored.Verdict != protocol.StoredNew { // the job may be another account's
			settled.Reason = service.DeadLetterReason(context.WithoutCancel(ctx), ref, settled.Reason)
		}
		a.Err = kindDeadLettered.because("It is kept as a dead letter until a person re-drives or drops it: "+settled.Reason).about(a.Job.MessageID, a.Stored.StoreSeq)
	default:
		a.State = queue.StatusConfirmed
	}
}

// setJobHeaders sets the headers of every response to a submission.
func (i *Intake) setJobHeaders(w http.ResponseWriter) {
	w.Header().Set("Cache-Control", "no-store")
	if i.options.Volatile {
		w.Header().Set("Workpulling-Durability", "volatile")
	}
}

// write answers a single job, or lists the answers of a batch: 200 if all are stored, else 207.
func (i *Intake) write(w http.ResponseWriter, answers []answer, batch bool) {
	i.setJobHeaders(w)
	if !batch {
		i.writeOne(w, &answers[0])
		return
	}
	status, pause := http.StatusOK, 0
	list := make([]outcome, len(answers))
	for n := range answers {
		list[n] = i.outcome(&answers[n])
		if p := list[n].Problem; p != nil {
			status = http.StatusMultiStatus
			pause = max(pause, p.RetryAfter)
		}
	}
	if pause > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(pause))
	}
	writeJSON(w, status, typeJSON, list)
}

func (i *Intake) writeOne(w http.ResponseWriter, a *answer) {
	if a.Known() {
		w.Header().Set("Location", i.location(a.Job.MessageID))
	}
	if a.Err != nil {
		i.problemOf(a).write(w)
		return
	}
	writeJSON(w, i.status(a), typeJSON, i.plainOutcome(a))
}

// problemOf is the problem of an answer that has one. Its instance is the job, where there is one.
func (i *Intake) problemOf(a *answer) problem {
	p := problemOf(a.Err)
	if a.Known() {
		p.Instance = i.location(a.Job.MessageID)
	}
	return p
}

// outcome is the answer about one job of many.
func (i *Intake) outcome(a *answer) outcome {
	out := i.plainOutcome(a)
	out.Status = i.status(a)
	if a.Err != nil {
		p := i.problemOf(a)
		out.Status, out.Problem = p.Status, &p
	}
	return out
}

// plainOutcome is the answer about a single job.
func (i *Intake) plainOutcome(a *answer) outcome {
	out := outcome{ID: a.Job.MessageID, State: a.State, ContentUnchecked: a.Plan.ContentUnchecked && a.Known()}
	if a.Known() {
		out.Sequence, out.New = a.Stored.StoreSeq, a.Stored.Verdict == protocol.StoredNew
	}
	if a.State == queue.StatusConfirmed {
		if producer, err := i.options.Producer(); err == nil && producer.KeepsResults() {
			out.Result = i.location(a.Job.MessageID) + "/result"
		}
	}
	return out
}

// status is 201 for a new job, 202 where it is not durable, and 200 for a known one.
func (i *Intake) status(a *answer) int {
	switch {
	case !a.Known() || a.Stored.Verdict != protocol.StoredNew:
		return http.StatusOK
	case i.options.Volatile:
		return http.StatusAccepted
	default:
		return http.StatusCreated
	}
}

func (i *Intake) location(id string) string {
	return "/v1/flows/" + i.options.Name + "/jobs/" + url.PathEscape(id)
}
