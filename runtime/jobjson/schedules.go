package jobjson

import "time"

// Schedule is the state of one of a flow's spec.schedules.
type Schedule struct {
	Name string `json:"name"`
	Type string `json:"type,omitempty"`
	// When is the rule for people, such as "0 3 * * * Europe/Paris" or "every 20s".
	When string `json:"when"`
	// Next is the next occurrence. It is in the past while the schedule is held up, and zero for an invalid one.
	Next time.Time `json:"next,omitzero"`
	// LastJob is the id of the latest job, which was stored at LastAt. LastState is its Job.State, or
	// empty if that is unknown.
	LastJob   string    `json:"lastJob,omitempty"`
	LastAt    time.Time `json:"lastAt,omitzero"`
	LastState string    `json:"lastState,omitempty"`
	// Problem says why the schedule is invalid, is held up, or runs more often than it seems to.
	Problem string `json:"problem,omitempty"`
}

// ScheduleRun names the job of a schedule that was run on request.
type ScheduleRun struct {
	ID string `json:"id"`
}
