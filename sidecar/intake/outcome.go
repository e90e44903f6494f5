package intake

import "encoding/json"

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

// marshal writes one of the plain values of this package, which cannot fail.
func marshal(value any) []byte {
	raw, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return raw
}
