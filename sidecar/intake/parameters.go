package intake

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/base/textenc"
	"github.com/workpulling/workpulling/runtime/jobid"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

// pageOf reads which page is asked for.
func pageOf(r *http.Request, defaultLimit, maxLimit int64) (after int64, limit int, err error) {
	after, err = parseNumber("after", r.URL.Query().Get("after"), 0, protocol.MaxSequence)
	if err != nil {
		return 0, 0, err
	}
	most, err := parseNumber("limit", r.URL.Query().Get("limit"), defaultLimit, maxLimit)
	return after, int(most), err
}

// parseNumber parses a decimal parameter in 0…maximum.
func parseNumber(name, text string, fallback, maximum int64) (int64, error) {
	if text == "" {
		return fallback, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 || n > maximum {
		return 0, malformed("the parameter %s must be a number in 0…%d", name, maximum)
	}
	return n, nil
}

// parseBool parses the values of a parameter or header that is false if it is absent.
func parseBool(what string, values []string) (bool, error) {
	switch {
	case len(values) == 0:
		return false, nil
	case len(values) > 1 || values[0] != "true" && values[0] != "false":
		return false, malformed("%s must be true or false", what)
	}
	return values[0] == "true", nil
}

func sequenceOf(r *http.Request) (int64, error) {
	seq, err := parseNumber("sequence", r.PathValue("sequence"), 0, protocol.MaxSequence)
	if err != nil || seq == 0 {
		return 0, malformed("the path names a job by its sequence, a positive number")
	}
	return seq, nil
}

// sequencesOf reads the repeated parameter sequence. It refuses any other, which could be meant as a filter.
func sequencesOf(r *http.Request) ([]int64, error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil || len(query) != 1 || !query.Has("sequence") {
		return nil, malformed("name the jobs with the parameter sequence, once for each, and give no other parameter")
	}
	var sequences []int64
	for _, text := range query["sequence"] {
		seq, err := parseNumber("sequence", text, 0, protocol.MaxSequence)
		if err != nil || seq == 0 {
			return nil, malformed("the parameter sequence must be a positive number")
		}
		sequences = append(sequences, seq)
	}
	slices.Sort(sequences)
	return slices.Compact(sequences), nil
}

// checkIdentity compares the job at a sequence with the optional parameter id. A queue that was
// restored to an earlier state issues sequences again, so one from an old listing may name another job.
func checkIdentity(r *http.Request, found queue.JobRef) error {
	if query := r.URL.Query(); query.Has("id") && query.Get("id") != found.MessageID {
		return kindNotFound.because("The job at this sequence has another id. Nothing was changed: list the jobs again.")
	}
	return nil
}

// reasonOf reads an optional {"reason": "…"}.
func reasonOf(w http.ResponseWriter, r *http.Request) (string, error) {
	raw, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 4<<10))
	if tooLong, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return "", malformed("the body is too long: the limit is %d bytes", tooLong.Limit)
	} else if err != nil {
		return "", incompleteBody(err)
	}
	if len(raw) == 0 {
		return "", nil
	}
	var body struct {
		Reason string `json:"reason"`
	}
	if err := json.Unmarshal(textenc.ToUTF8(raw), &body); err != nil {
		return "", malformed(`the body is not {"reason": "…"}: %v`, err)
	}
	return protocol.ClipReason(body.Reason), nil
}

// candidateIDs returns the message ids that name can stand for, in the order in which to try them.
func candidateIDs(name string, query url.Values, by transport.Submitter) ([]string, error) {
	switch {
	case query.Has("by") && (query.Get("by") != "key" || query.Has("source")):
		return nil, malformed(`the parameter by can only be "key", and excludes the parameter source`)
	case query.Has("by"):
		return ownIDs(by, name), nil
	case query.Has("source"):
		source, ok := reference(query.Get("source"))
		if !ok {
			return nil, malformed("the parameter source %s", coreAttributes[attributeSource].rule)
		}
		return []string{eventID(source, name)}, nil
	}
	// A plain id of the app must not hide a tenant's own job, and no key may hide a full id.
	ids := ownIDs(by, name)
	switch full := jobid.HashIfLong(name); {
	case strings.Contains(name, jobid.Separator):
		return append([]string{full}, slices.DeleteFunc(ids, func(id string) bool { return id == full })...), nil
	case by.App:
		return ids, nil
	default:
		return append(ids, full), nil
	}
}

// deadLetterFilterOf reads the filter of a query. explicit is true if the query has a filter or
// all=true.
func deadLetterFilterOf(query url.Values) (filter jobs.DeadLetterFilter, explicit bool, err error) {
	filter = jobs.DeadLetterFilter{Reason: query.Get("reason"), IDPrefix: query.Get("id"), Type: query.Get("type")}
	if types, ok := query["type"]; ok && (len(types) > 1 || filter.Type == "") {
		return filter, false, malformed("the parameter type must have exactly one value")
	}
	if filter.From, err = parseTime(query, "from"); err == nil {
		filter.To, err = parseTime(query, "to")
	}
	if err != nil {
		return filter, false, err
	}
	all := query.Get("all")
	if all == "false" && filter.Type != "" { // clients of 0.8 send it
		return filter, true, nil
	}
	if all != "" && all != "true" {
		return filter, false, malformed("all is %q; it can be \"true\" or be left out", all)
	}
	if all != "" && filter != (jobs.DeadLetterFilter{}) {
		return filter, false, malformed("all and a filter exclude each other")
	}
	return filter, all != "" || filter != (jobs.DeadLetterFilter{}), nil
}

func parseTime(query url.Values, name string) (time.Time, error) {
	text := query.Get(name)
	if text == "" {
		return time.Time{}, nil
	}
	at, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return time.Time{}, malformed("the parameter %s must be an RFC 3339 time stamp such as 2026-01-31T12:00:00Z", name)
	}
	return at, nil
}
