package intake

import (
	"net/http"

	"github.com/workpulling/workpulling/internal/producer/jobs"
)

// sender is the admitted sender of a submission, and what it asks for all of its jobs.
type sender struct {
	owner   string
	replace bool
	batch   string
	// service is set only for replace and batch.
	service jobs.Service
}

func (i *Intake) senderOf(r *http.Request, by jobs.Caller) (from sender, err error) {
	from.owner = by.Owner()
	from.replace, err = parseBool("the header "+headerReplace, r.Header.Values(headerReplace))
	names := r.Header.Values(headerBatch)
	if err != nil || !from.replace && len(names) == 0 {
		return from, err
	}
	if len(names) > 1 {
		return from, malformed("the header %s is given more than once", headerBatch)
	}
	from.service, err = i.jobService(by)
	if err != nil || len(names) == 0 {
		return from, err
	}
	from.batch = percentDecode(names[0])
	return from, from.service.CheckBatch(r.Context(), from.batch)
}
