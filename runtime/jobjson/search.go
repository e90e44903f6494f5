package jobjson

import (
	"fmt"
	"strings"
	"time"
)

// SearchPage is one step of a search, which goes from the newest job to the oldest.
type SearchPage struct {
	Items []Job `json:"items"`
	// Next is the before of the following step, or 0 at the end. A step without matches can have a successor.
	Next int64 `json:"next,omitempty"`
	// Searched counts the jobs whose arguments were read. Reached is when the oldest of them was stored.
	Searched   int        `json:"searched"`
	Reached    time.Time  `json:"reached,omitzero"`
	Unsearched Unsearched `json:"unsearched,omitzero"`
	// Incomplete is that of a Page. Only the last step sets it.
	Incomplete bool `json:"incomplete,omitzero"`
}

// Unsearched counts the jobs that a search's filters select, and that may have the text without matching.
type Unsearched struct {
	// NotKept jobs have succeeded, and the flow has not kept their input, or it was erased.
	NotKept int `json:"notKept,omitzero"`
	// TooLarge jobs have succeeded, with an input that was too large to keep.
	TooLarge int `json:"tooLarge,omitzero"`
	// Cancelled includes dropped jobs. Neither keeps its input.
	Cancelled int `json:"cancelled,omitzero"`
	Binary    int `json:"binary,omitzero"`
	Damaged   int `json:"damaged,omitzero"`
}

// Add adds the counts of another step.
func (u *Unsearched) Add(step Unsearched) {
	u.NotKept += step.NotKept
	u.TooLarge += step.TooLarge
	u.Cancelled += step.Cancelled
	u.Binary += step.Binary
	u.Damaged += step.Damaged
}

// String returns a sentence for people, or "" if every job was searched.
func (u Unsearched) String() string {
	var parts []string
	describe := func(count int, kind string) {
		if count == 1 {
			parts = append(parts, "1 "+fmt.Sprintf(kind, "job"))
		} else if count > 1 {
			parts = append(parts, fmt.Sprintf("%d "+kind, count, "jobs"))
		}
	}
	describe(u.NotKept, "succeeded %s whose input was erased or not kept (see spec.history.inputs)")
	describe(u.TooLarge, "succeeded %s whose input exceeded the 4 KiB that are kept")
	describe(u.Cancelled, "cancelled or dropped %s, whose input is never kept")
	describe(u.Binary, "%s whose data is not text")
	describe(u.Damaged, "%s whose payload is damaged")
	if len(parts) == 0 {
		return ""
	}
	return "Could not search " + strings.Join(parts, "; ") + "."
}

// Arguments is the start of one job's data, as in Job.Arguments.
type Arguments struct {
	Sequence int64  `json:"sequence"`
	Text     string `json:"text"`
}
