package runtimeconfig

// Delivery holds the settings of a flow that the delivery core reads as the document has them. Both
// Producer and delivery.ControllerConfig embed it, so a field here needs no copy between them.
//
// It must stay comparable. A new field needs omitempty, so that a flow without it keeps its document.
type Delivery struct {
	// DeliveryConfirmation sends DeliveryConfirmed to endpoints that ask (G-110).
	DeliveryConfirmation bool `json:"deliveryConfirmation"`
	// BacklogJobs and BacklogBytes bound what is admitted while no worker has demand.
	// If both are 0, a submitter gets a grant only while a worker has demand for the job.
	BacklogJobs  int   `json:"backlogMaxJobs"`
	BacklogBytes int64 `json:"backlogMaxBytes"`
	// MaxAttempts is how many counted attempts a job gets before it becomes a dead letter (0 = never
	// give up). Uncounted deliveries are capped at five times that.
	MaxAttempts int `json:"maxAttempts"`
	// ExpireRetries keeps a job's expiry after it has started, so that no retry starts later.
	ExpireRetries bool `json:"expireRetries,omitempty"`
	// NeverPause lets failures pause no pool and limit no key, so that each uses an attempt. Broken
	// workers, a failing revision beside a working one, and keys that hang are still held back.
	NeverPause bool `json:"neverPause,omitempty"`
	// MaxWindow caps every worker's flow-control window (0 = the protocol's limit).
	MaxWindow int `json:"maxFlowControlWindow"`
	// QueueAttempts is how often a failing queue operation is tried (G-183; 0 = the default).
	QueueAttempts int `json:"queueAttempts"`

	// KeyConcurrency is the most jobs of one key that run at once (0 = no limit).
	KeyConcurrency int `json:"keyConcurrency,omitempty"`
	// KeyMaxJobs is the most unfinished jobs of one key; further ones are refused (0 = no limit).
	KeyMaxJobs int `json:"keyMaxJobs,omitempty"`
	// KeyByType stores a job without a key under its CloudEvents type, if it has one. Do not combine it
	// with StrictKeys or KeyMaxJobs.
	KeyByType bool `json:"keyByType,omitempty"`
	// StrictKeys runs the jobs of a key one at a time, in store order. A dead letter then blocks its
	// key, unless SkipDeadLetters is set.
	StrictKeys      bool `json:"strictKeys,omitempty"`
	SkipDeadLetters bool `json:"skipDeadLetters,omitempty"`

	// MaxConcurrency is the most jobs that run at once, and StartsPerSecond the most that start (0 = no limit).
	MaxConcurrency  int     `json:"maxConcurrency,omitempty"`
	StartsPerSecond float64 `json:"startsPerSecond,omitempty"`
}
