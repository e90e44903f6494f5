package v1alpha1

import "k8s.io/apimachinery/pkg/api/resource"

// KeysSpec governs jobs that were submitted with the same Workpulling-Key.
//
// +kubebuilder:validation:XValidation:rule="self.ordering != 'Strict' || !has(self.maxConcurrency) || self.maxConcurrency == 1",message="ordering Strict runs one job of a key at a time: remove maxConcurrency or set it to 1"
// +kubebuilder:validation:XValidation:rule="!has(self.defaultKey) || self.defaultKey != 'Type' || (self.ordering != 'Strict' && !has(self.maxJobs))",message="defaultKey Type cannot be combined with ordering Strict or maxJobs, which would then apply to whole tasks: remove one of them"
type KeysSpec struct {
	// maxConcurrency is the most jobs of one key that run at once, across all
	// workers. Absent means no limit.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=1000000
	MaxConcurrency int32 `json:"maxConcurrency,omitempty"`

	// maxJobs is the most unfinished jobs that one key may have. A further job of that
	// key is refused with status 429, so that it cannot fill the backlog for the
	// others. Dead letters do not count. Absent means no limit.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=1000000000
	MaxJobs int32 `json:"maxJobs,omitempty"`

	// ordering is the order in which the jobs of one key run. Strict runs one at a
	// time, in the order of submission, also through retries. None promises no order.
	// Defaults to None.
	//
	// +optional
	// +kubebuilder:default=None
	Ordering KeyOrdering `json:"ordering,omitempty"`

	// deadLetterPolicy decides what a dead letter does to its key when ordering is
	// Strict. Block holds the key's later jobs until the dead letter is re-driven or
	// dropped, and sets the condition HasBlockedKeys. Skip lets them run.
	// Defaults to Block.
	//
	// +optional
	// +kubebuilder:default=Block
	DeadLetterPolicy DeadLetterPolicy `json:"deadLetterPolicy,omitempty"`

	// defaultKey groups the jobs that have no key. With Type they take turns by their
	// CloudEvents type, so that a failing task does not pause the others, and maxConcurrency
	// caps each task. Type cannot be combined with ordering Strict or maxJobs. Absent means None.
	//
	// +optional
	DefaultKey DefaultKey `json:"defaultKey,omitempty"`
}

// DefaultKey groups the jobs that were submitted without a key.
//
// +kubebuilder:validation:Enum=None;Type
type DefaultKey string

const (
	// DefaultKeyNone leaves such jobs in one group.
	DefaultKeyNone DefaultKey = "None"
	// DefaultKeyType lets such jobs take turns by their CloudEvents type.
	DefaultKeyType DefaultKey = "Type"
)

// KeyOrdering is the order in which the jobs of one key run.
//
// +kubebuilder:validation:Enum=None;Strict
type KeyOrdering string

const (
	// OrderingNone lets the jobs of a key run concurrently and finish in any order.
	OrderingNone KeyOrdering = "None"
	// OrderingStrict runs the jobs of a key one at a time, in the order of submission.
	OrderingStrict KeyOrdering = "Strict"
)

// DeadLetterPolicy decides what a dead letter does to a strictly ordered key.
//
// +kubebuilder:validation:Enum=Block;Skip
type DeadLetterPolicy string

const (
	// DeadLetterBlock holds the key's later jobs until the dead letter is re-driven or dropped.
	DeadLetterBlock DeadLetterPolicy = "Block"
	// DeadLetterSkip lets the key's later jobs run.
	DeadLetterSkip DeadLetterPolicy = "Skip"
)

// LimitsSpec bounds the jobs of a whole flow, whatever the number of its workers.
type LimitsSpec struct {
	// startsPerSecond is the most handler starts per second, including retries. Write
	// a fraction in quotes or with a suffix: "0.5" and 500m both allow one start every
	// two seconds. Absent means no limit.
	//
	// +optional
	// +kubebuilder:validation:XValidation:rule="quantity(string(self)).compareTo(quantity('0.00001')) >= 0 && quantity(string(self)).compareTo(quantity('1M')) <= 0",message="startsPerSecond must be between 0.00001 and 1000000; to start no jobs, set spec.suspend to Enabled"
	StartsPerSecond *resource.Quantity `json:"startsPerSecond,omitempty"`

	// maxConcurrency is the most jobs that run at once. Absent means no limit.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=1000000
	MaxConcurrency int32 `json:"maxConcurrency,omitempty"`
}

// HistorySpec selects what a flow stores in its queue with a job's attempts.
//
// +kubebuilder:validation:MinProperties=1
type HistorySpec struct {
	// logs keeps the last 4 KiB that each of a job's last ten attempts printed or
	// logged. Absent means Disabled.
	//
	// +optional
	Logs Switch `json:"logs,omitempty"`

	// inputs keeps the payload and headers of a job that succeeded, if they fit 4 KiB.
	// Absent means Disabled.
	//
	// +optional
	Inputs Switch `json:"inputs,omitempty"`
}

// ResultsSpec bounds the results that a flow keeps.
//
// +kubebuilder:validation:XValidation:rule="!has(self.maxResultBytes) || !has(self.maxBytes) || self.maxResultBytes + 512 <= self.maxBytes",message="maxBytes must be at least maxResultBytes plus 512, or the largest result could not be kept"
type ResultsSpec struct {
	// retentionSeconds is how long a result is kept. Defaults to 86400 (one day).
	//
	// +optional
	// +kubebuilder:default=86400
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=31536000
	RetentionSeconds int32 `json:"retentionSeconds,omitempty"`

	// maxBytes limits the total size of all results. Each counts its size plus 512 bytes.
	// Without deduplicationWindowSeconds, the logs and inputs of successes count too. Above
	// the limit, the oldest are removed early. Their ids stay until the ids alone exceed
	// it, at 512 bytes each. Absent means a tenth of a Local queue's volume, and otherwise
	// 1 GiB.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1024
	// +kubebuilder:validation:Maximum=17592186044416
	MaxBytes int64 `json:"maxBytes,omitempty"`

	// maxResultBytes is the largest result of one job. A job with a larger result is
	// confirmed, and its result is reported as too large. Absent means 1 MiB, or less
	// if maxBytes does not allow that.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=8388608
	MaxResultBytes int64 `json:"maxResultBytes,omitempty"`
}

// CallbackSpec names the receiver of a flow's outcomes.
type CallbackSpec struct {
	// url is an http or https URL, to which the producer posts each outcome.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=2048
	// +kubebuilder:validation:XValidation:rule="isURL(self) && url(self).getScheme() in ['http', 'https'] && url(self).getHostname() != ''",message="url must be an absolute http or https URL"
	URL string `json:"url,omitempty"`

	// events chooses what is posted: the outcome of each job (Jobs), the completion of
	// each batch (Batches), or both (All). Absent means Jobs.
	//
	// +optional
	Events CallbackEvents `json:"events,omitempty"`

	// signingSecretRef names the secret that signs each request as the Standard
	// Webhooks specification says. While it is missing or invalid, outcomes wait.
	// A change of the Secret's content needs no restart. A change of this field
	// replaces the producer's pod, which loses the jobs of a Memory queue.
	//
	// +optional
	SigningSecretRef SigningSecretRef `json:"signingSecretRef,omitzero"`
}

// CallbackEvents chooses what a flow posts to its callback.
//
// +kubebuilder:validation:Enum=Jobs;Batches;All
type CallbackEvents string

const (
	// CallbackEventsJobs posts the outcome of each job.
	CallbackEventsJobs CallbackEvents = "Jobs"
	// CallbackEventsBatches posts the completion of each batch.
	CallbackEventsBatches CallbackEvents = "Batches"
	// CallbackEventsAll posts both.
	CallbackEventsAll CallbackEvents = "All"
)

// SigningSecretRef names a key of a Secret in the namespace of the flow.
type SigningSecretRef struct {
	// name is the name of the Secret.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`
	Name string `json:"name,omitempty"`

	// key is the key whose value is whsec_ followed by 24 to 64 bytes in Base64.
	// During a rotation it holds several such values, one on each line.
	// Defaults to secret.
	//
	// +optional
	// +kubebuilder:default=secret
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[-._a-zA-Z0-9]+$`
	Key string `json:"key,omitempty"`
}

// JobsStatus counts each unfinished job of a flow once.
type JobsStatus struct {
	// scheduled is the number of jobs that wait for their start time, or for the end
	// of a retry's back-off.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Scheduled *int64 `json:"scheduled,omitempty"`

	// blocked is the number of jobs that are due, but that spec.keys, spec.limits,
	// their task or their unique name holds back. More workers would not start them.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Blocked *int64 `json:"blocked,omitempty"`

	// runnable is the number of jobs that wait only for a free slot of a worker.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Runnable *int64 `json:"runnable,omitempty"`

	// running is the number of jobs whose handler has started.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Running *int64 `json:"running,omitempty"`
}
