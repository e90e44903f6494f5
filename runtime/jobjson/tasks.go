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
