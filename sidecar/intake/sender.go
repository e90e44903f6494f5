package intake

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// These headers and the extension are no part of the jobs.
const (
	// headerReplace makes each job of a request replace an earlier one with its id.
	headerReplace = "Workpulling-Replace"
	// headerReplaceJob has the sequence and the full id of the job that a single event replaces.
	headerReplaceJob = "Workpulling-Replace-Job"
	// headerCompare makes a request store nothing, and only compare its jobs with those that have their ids.
	headerCompare = "Workpulling-Compare"
	// headerBatch names the batch that the jobs of a request join.
	headerBatch = "Workpulling-Batch"
	// headerAfter makes a single job the final step of the batch that it names.
	headerAfter = "Workpulling-After"
	// headerFanOut marks the members of a fan-out, and says whether a final step follows. With that step, it counts them.
	headerFanOut = "Workpulling-Fan-Out"
	// headerParent has the full id of the job that submits a batch.
	headerParent = "Workpulling-Parent"
	// headerResume skips the jobs whose success the batch has on record.
	headerResume = "Workpulling-Resume"
	// headerCancellations has the batch's count of cancellations when the submitter began.
	headerCancellations = "Workpulling-Cancellations"
	// headerScope with the value flow makes the jobs' keys, or the ids of their events, ids of the flow's app.
	headerScope = "Workpulling-Scope"
	// extensionFile has the name of the file that a job was made of.
	extensionFile = protocol.HeaderCloudEvent + reservedPrefix + "file"
)

// headerUnique is an option that only a request with one job can have.
const headerUnique = "Workpulling-Unique"

// sender is the admitted sender of a submission, and what it asks for all of its jobs.
type sender struct {
	jobs.Request
	// compareOnly is set if nothing is to be stored.
	compareOnly bool
	unique      bool
	// replacedID is the id in headerReplaceJob.
	replacedID string
	caller     jobs.Caller
}

func (i *Intake) senderOf(r *http.Request, by jobs.Caller) (from sender, err error) {
	from.caller = by
	from.Replace, err = parseBool("the header "+headerReplace, r.Header.Values(headerReplace))
	if err == nil {
		from.compareOnly, err = parseBool("the header "+headerCompare, r.Header.Values(headerCompare))
	}
	if err == nil {
		err = from.readReplacedJob(r.Header)
	}
	if err == nil {
		err = from.readUnique(r.Header)
	}
	if err == nil {
		err = from.readFinalStep(r.Header)
	}
	if err == nil {
		err = from.readScope(r)
	}
	names := slices.Concat(r.Header.Values(headerBatch), r.Header.Values(headerAfter))
	if err != nil || !from.Replace && !from.compareOnly && !from.unique && len(names) == 0 {
		return from, err
	}
	if len(names) > 1 {
		return from, malformed("the header %s is given more than once", headerBatch)
	}
	service, err := i.jobService(by)
	if err != nil || len(names) == 0 {
		return from, err
	}
	from.Name = percentDecode(names[0])
	if err := cmp.Or(from.readResumption(r.Header), from.readParent(r.Header)); err != nil {
		return from, err
	}
	return from, service.CheckBatch(r.Context(), from.Name)
}

func (from *sender) readReplacedJob(header http.Header) error {
	values := header.Values(headerReplaceJob)
	if len(values) == 0 {
		return nil
	}
	number, id, _ := strings.Cut(values[0], ",")
	sequence, err := strconv.ParseInt(number, 10, 64)
	if err != nil || sequence <= 0 || id == "" || len(values) > 1 {
		return malformed("the header %s must be one job's sequence, a comma and its percent-encoded id", headerReplaceJob)
	}
	if mediaType(header) != typeEvent || from.compareOnly || len(header.Values(headerBatch)) > 0 {
		return malformed("the header %s needs Content-Type %s, and excludes %s and %s", headerReplaceJob, typeEvent, headerCompare, headerBatch)
	}
	from.Replace = true
	from.OnlySequence = sequence
	from.replacedID = percentDecode(id)
	return nil
}

func (from *sender) readScope(r *http.Request) error {
	values := r.Header.Values(headerScope)
	if len(values) == 0 {
		return nil
	}
	if !slices.Equal(values, []string{"flow"}) {
		return malformed("the header %s can only be flow", headerScope)
	}
	from.AppIDs = true
	return from.caller.CheckFlowScope(r.Context())
}

func (from *sender) readUnique(header http.Header) error {
	from.unique = len(header.Values(headerUnique)) > 0 && header.Get(headerUnique) != "false"
	if !from.unique {
		return nil
	}
	if from.Replace || from.compareOnly || len(header.Values(headerBatch)) > 0 {
		return malformed("the header %s excludes %s, %s and %s", headerUnique, headerReplace, headerCompare, headerBatch)
	}
	if kind := mediaType(header); kind == typeEventBatch || kind == typeLines {
		return malformed("the header %s needs one request for each job, so Content-Type cannot be %s", headerUnique, kind)
	}
	return nil
}

func (from *sender) readFinalStep(header http.Header) error {
	names := header.Values(headerAfter)
	from.FinalStep = len(names) > 0
	if !from.FinalStep {
		return nil
	}
	if from.Replace || from.compareOnly || from.unique || len(header.Values(headerBatch)) > 0 {
		return malformed("the header %s excludes %s, %s, %s and %s", headerAfter, headerReplace, headerCompare, headerUnique, headerBatch)
	}
	if kind := mediaType(header); kind == typeEventBatch || kind == typeLines || len(names) > 1 {
		return malformed("the header %s needs one batch and one job, so it cannot repeat or have Content-Type %s or %s", headerAfter, typeEventBatch, typeLines)
	}
	return nil
}

// readResumption reads the headers that relate a submission to the earlier course of its batch.
func (from *sender) readResumption(header http.Header) error {
	switch resume := strings.Join(header.Values(headerResume), ","); resume {
	case "", "false":
	case "true", "any":
		from.Resume = true
		from.AnyBatch = resume == "any"
	default:
		return malformed("the header %s must be true, any or false", headerResume)
	}
	if err := from.readFanOut(strings.Join(header.Values(headerFanOut), ",")); err != nil {
		return err
	}
	counts := header.Values(headerCancellations)
	if len(counts) == 0 {
		return nil
	}
	count, err := strconv.ParseInt(counts[0], 10, 64)
	if err != nil || count < 0 || len(counts) > 1 {
		return malformed("the header %s must be one number, the batch's cancellations", headerCancellations)
	}
	from.Cancellations = &count
	return nil
}

func (from *sender) readParent(header http.Header) error {
	switch values := header.Values(headerParent); len(values) {
	case 0:
		return nil
	case 1:
		from.Parent = percentDecode(values[0])
		return protocol.CheckID("the header "+headerParent, from.Parent)
	}
	return malformed("the header %s is given more than once", headerParent)
}

func (from *sender) readFanOut(value string) error {
	count, isCount := strings.CutPrefix(value, "members=")
	listed, err := strconv.ParseInt(count, 10, 64)
	switch {
	case value == "" || value == "false":
	case value == "true" || value == "without-step":
		from.FanOut = true
		from.StepFollows = value == "true"
	case from.FinalStep && isCount && err == nil && listed >= 0:
		from.Listed = &listed
	default:
		return malformed("the header %s must be true, without-step or false, or members=N for a final step", headerFanOut)
	}
	return nil
}
