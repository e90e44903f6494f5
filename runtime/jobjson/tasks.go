package jobjson

import "time"

// Tasks describes a flow's attempts by CloudEvents type.
type Tasks struct {
	// Since is when the producer began to count.
	Since time.Time `json:"since"`
	// Items has the failing tasks first.
	Items []Task `json:"items"`
	// Advice is a sentence that suggests a setting, or empty.
	Advice string `json:"advice,omitempty"`
}

// Task counts the attempts of one type. The type "other" stands for all jobs without a row of their own.
type Task struct {
	Type           string `json:"type"`
	Succeeded      uint64 `json:"succeeded"`
	FailedAttempts uint64 `json:"failedAttempts"`
	// Failing is set if the latest three attempts have failed.
	Failing     bool      `json:"failing,omitempty"`
	SucceededAt time.Time `json:"succeededAt,omitzero"`
	FailedAt    time.Time `json:"failedAt,omitzero"`
	// DurationSeconds and WaitSeconds are medians of the latest attempts.
	DurationSeconds float64 `json:"durationSeconds"`
	WaitSeconds     float64 `json:"waitSeconds"`
	// Running counts the task's jobs among those that the workers list.
	Running int `json:"running,omitempty"`
}

// LimitedTask is a task that has a limit or is suspended. A zero sets no limit.
type LimitedTask struct {
	Type      string `json:"type"`
	Suspended bool   `json:"suspended,omitempty"`
	// Concurrency counts for each value of the argument Per, if that is set.
	Concurrency     int     `json:"concurrency,omitempty"`
	Per             string  `json:"per,omitempty"`
	StartsPerSecond float64 `json:"startsPerSecond,omitempty"`
	// PerDiffers says that Concurrency counts for the whole task, because the workers declare different Per.
	PerDiffers bool `json:"perDiffers,omitempty"`
	// Limits has the fields above as text for people.
	Limits  string `json:"limits"`
	Running int64  `json:"running"`
	// Waiting counts the due jobs that the task's limits or its suspension hold back. WaitsFor says which do.
	Waiting  int64  `json:"waiting"`
	WaitsFor string `json:"waitsFor,omitempty"`
}
