package intake

import (
	"encoding/json"
	"strconv"
)

// outcome is the answer about one job.
type outcome struct {
	ID       string `json:"id"`
	Sequence int64  `json:"sequence,omitempty"`
	// State is stored, confirmed, dead-lettered, dropped or cancelled.
	State string `json:"state,omitempty"`
	// New is false for a repeat of an id that was known already.
	New bool `json:"new"`
	// ContentUnchecked marks a repeat that could not be compared with the job of its id.
	ContentUnchecked bool `json:"contentUnchecked,omitempty"`
	// Result is the path of a confirmed job's result, if the flow keeps results.
	Result string `json:"result,omitempty"`

	// Status and Problem are set in the answers to a batch and to a stream only.
	Status  int      `json:"status,omitempty"`
	Problem *problem `json:"problem,omitempty"`
}

// lineOutcome is the answer to one line.
type lineOutcome struct {
	// Line counts from 1, blank lines included, which have no answer.
	Line int `json:"line"`
	outcome
}

// appendTo appends the same JSON as json.Marshal. It avoids reflection because it runs per job.
func (o *outcome) appendTo(out []byte) []byte { return o.appendMembers(append(out, '{')) }

// appendTo is outcome.appendTo.
func (l *lineOutcome) appendTo(out []byte) []byte {
	out = append(out, `{"line":`...)
	out = strconv.AppendInt(out, int64(l.Line), 10)
	return l.appendMembers(append(out, ','))
}

func (o *outcome) appendMembers(out []byte) []byte {
	out = appendText(append(out, `"id":`...), o.ID)
	if o.Sequence != 0 {
		out = strconv.AppendInt(append(out, `,"sequence":`...), o.Sequence, 10)
	}
	if o.State != "" {
		out = appendText(append(out, `,"state":`...), o.State)
	}
	out = strconv.AppendBool(append(out, `,"new":`...), o.New)
	if o.ContentUnchecked {
		out = append(out, `,"contentUnchecked":true`...)
	}
	if o.Result != "" {
		out = appendText(append(out, `,"result":`...), o.Result)
	}
	if o.Status != 0 {
		out = strconv.AppendInt(append(out, `,"status":`...), int64(o.Status), 10)
	}
	if o.Problem != nil {
		out = append(append(out, `,"problem":`...), marshal(o.Problem)...)
	}
	return append(out, '}')
}

// appendText appends a JSON string. Most ids need no escaping.
func appendText(out []byte, text string) []byte {
	for _, c := range []byte(text) {
		if c < ' ' || c > '~' || c == '"' || c == '\\' || c == '<' || c == '>' || c == '&' {
			return append(out, marshal(text)...)
		}
	}
	return append(append(append(out, '"'), text...), '"')
}

// marshal writes one of the plain values of this package, which cannot fail.
func marshal(value any) []byte {
	raw, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return raw
}
