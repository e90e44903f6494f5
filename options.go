package workpulling

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel/trace"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/settings"
	"github.com/workpulling/workpulling/runtime/transport"
)

// ProducerOptions configure a Producer. Queue is required; the other zero values mean the defaults stated.
//
// For a timeout without a limit, use the largest time.Duration.
type ProducerOptions struct {
	// Flow names the jobs' stream and its data in the queue ("jobs").
	Flow string
	// Queue keeps the jobs: Memory(), Local(dir) or PostgreSQL(dsn).
	Queue Queue
	// OpenTimeout bounds the opening of the queue (30 s).
	OpenTimeout time.Duration

	// Listen is host:port where workers and clients of other processes connect; without it the producer serves its own process alone. Port 0
	// picks a free one, see Address.
	Listen string
	// SharedSecret is a directory of its own for the identity of this run, made where it is absent. Listen needs it, or the two fields after it.
	SharedSecret string
	// TLS and Authenticator replace SharedSecret: the server's certificate, and who may connect.
	TLS           *tls.Config
	Authenticator transport.Authenticator

	// MaxPending is how many asynchronous submissions may be without an answer (4,096).
	MaxPending int
	// CreditWait is how long a submission waits for room in the backlog before it is refused with a BackPressureError, or for the queue to be
	// loaded before that is ErrUnavailable (5 s).
	// If the queue does not respond, ErrUnavailable comes at most about 30 s after CreditWait. A call that needs Run
	// waits for it for CreditWait, and at least 5 s.
	CreditWait time.Duration
	// ManualAcknowledge makes every Receipt wait for Acknowledge. Until then the queue keeps the ID of the job, however long ago it was
	// confirmed: what a producer with an outbox needs, which marks a job as sent before it acknowledges. An unacknowledged receipt takes
	// one of MaxPending places.
	// At most 10,000 can be unacknowledged. Further submissions wait for CreditWait; see also ErrBatchLimit.
	ManualAcknowledge bool

	// BacklogJobs is how many jobs may wait while no worker has room for them (1,000,000), BacklogBytes their payloads (1 GiB).
	// Submitters get credit before the size of their jobs is known, so the jobs that they have credit for can exceed BacklogBytes.
	BacklogJobs  int
	BacklogBytes int64
	// MaxPayloadBytes refuses larger payloads (1 MiB; at most 16 MiB).
	MaxPayloadBytes int
	// DeduplicationWindow is how long the ID of a settled job is remembered at least (10 min, or as long as Results keeps
	// results). With Memory each takes its own length
	// and about 70 bytes of it: a flow of 10,000 jobs a second with IDs of 32 bytes holds some 600 MB by default.
	DeduplicationWindow time.Duration
	// MaxAttempts is how many attempts a job has before it is a dead letter (20; below zero without end).
	MaxAttempts int
	// RetryExpired lets a job that has run before start again after its JobOptions.Expires.
	// Otherwise it becomes a dead letter.
	RetryExpired bool
	// NeverPause lets failures alone pause no workers and limit no key, so that each uses an attempt.
	// Otherwise delivery slows to trial jobs while every job fails.
	NeverPause bool
	// BackoffInitial and BackoffMax bound the growing wait after a failed attempt (1 s, 5 min).
	// If only one is set, the default of the other gives way to it.
	BackoffInitial, BackoffMax time.Duration
	// Heartbeat is how often workers and producer tell each other that they live, Deadline the silence after which a worker is lost and its
	// jobs go to others (2 s, 10 s). A Heartbeat above 5 s or a Deadline below 4 s, set alone, moves
	// the other to a ratio of 1 to 5. Heartbeat is at least 1 ms, and Deadline must be longer.
	Heartbeat, Deadline time.Duration
	// StopGrace is how long Run goes on, at most, when its context has ended, to let running handlers confirm (5 s).
	StopGrace time.Duration

	// Dispatch chooses among the workers that have room for a job (DispatchRoundRobin).
	Dispatch Dispatch
	// Keys and Limits hold jobs back although a worker has room for them.
	Keys   KeyOptions
	Limits LimitOptions
	// Results keeps what handlers give to SetResult.
	Results ResultOptions
	// History keeps the logs and inputs of jobs.
	History HistoryOptions

	// AllowWaitInJob is as in ClientOptions.
	AllowWaitInJob bool
	// Logger receives failures and Submit's warning. The zero value discards the failures, and warns through log/slog.
	Logger logr.Logger
	// TracerProvider records submissions, dead letters and lost attempts; nil for none. Its span
	// processors run on the flow's goroutine, so they must batch rather than export at once.
	TracerProvider trace.TracerProvider
}

// Dispatch is a policy for choosing the worker of the next job. Workers with a free slot go first.
type Dispatch = delivery.Dispatch

const (
	// DispatchRoundRobin gives the workers one job each, in turn.
	DispatchRoundRobin = delivery.RoundRobin
	// DispatchLeastOutstanding chooses the worker that holds the fewest jobs.
	DispatchLeastOutstanding = delivery.LeastOutstanding
	// DispatchBatched gives up to 64 waiting jobs in each turn. It saves CPU when many workers run
	// very short jobs.
	DispatchBatched = delivery.Batched
)

// KeyOptions limit the jobs that share a JobOptions.Key.
type KeyOptions struct {
	// MaxConcurrency is the most jobs of one key that run at once (0 for no limit).
	MaxConcurrency int
	// MaxJobs is the most unfinished jobs of one key (0 for no limit). A further one is refused with a
	// *BackPressureError that names the key.
	MaxJobs int
	// StrictOrder runs the jobs of a key one at a time, in the order in which they were stored. A dead
	// letter then blocks its key, unless SkipDeadLetters is set.
	StrictOrder, SkipDeadLetters bool
}

// LimitOptions limit a whole flow. Zero means no limit.
type LimitOptions struct {
	// StartsPerSecond is how many handlers may start each second. It may be below 1.
	StartsPerSecond float64
	// MaxConcurrency is the most jobs that run at once.
	MaxConcurrency int
}

// HistoryOptions say what a flow keeps with a job's attempts, for as long as it remembers the job's ID.
type HistoryOptions struct {
	// Logs keeps the last 4 KiB that each attempt gave to a [LogHandler], for Lookup.
	Logs bool
	// Inputs keeps the headers and payload of a success, for ReadJob, if they fit 4 KiB.
	Inputs bool
}

// ResultOptions say which results a flow keeps. The zero value keeps none.
type ResultOptions struct {
	// Retention is how long a result is kept. It must be set to keep any.
	Retention time.Duration
	// MaxBytes bounds all results together (128 MiB), each with 512 bytes of overhead. Without a
	// DeduplicationWindow, the logs and inputs of successes count too. The oldest are removed first.
	// Their IDs stay until the IDs alone exceed it, at 512 bytes each.
	MaxBytes int64
	// MaxResultBytes bounds one result (1 MiB; at most 8 MiB).
	MaxResultBytes int
}

func (o ResultOptions) bounds() queue.ResultBounds {
	if o.Retention <= 0 {
		return queue.ResultBounds{}
	}
	return queue.ResultBounds{MaxAge: o.Retention, MaxBytes: cmp.Or(o.MaxBytes, defaultResultsBytes)}
}

// defaultResultsBytes is below the default of a flow in a cluster, because the program's own heap may hold the results.
const defaultResultsBytes = 128 << 20

// The state machines add and multiply durations and counts. Larger options are cut to these values,
// which no flow reaches, so that they do not overflow.
const (
	maxDuration = 3650 * 24 * time.Hour
	maxAttempts = 1 << 28
)

// The most credit that a producer grants to its own process, and to a stream that asks for it.
const (
	maxProducerReceipts = 10_000
	maxClientReceipts   = 256
)

// beatsPerDeadline is the ratio of the default Deadline to the default Heartbeat.
const beatsPerDeadline = 5

// durationOr returns an option that is set, cut to maxDuration, or else its default.
func durationOr(option, otherwise time.Duration) time.Duration {
	return settings.PositiveOr(min(option, maxDuration), otherwise)
}

func (o ProducerOptions) config() delivery.ControllerConfig {
	config := delivery.DefaultControllerConfig()
	config.DeliveryConfirmation = true
	config.LastSlotAfter = 5 * time.Second
	config.Dispatch = o.Dispatch
	config.BacklogJobs = settings.PositiveOr(o.BacklogJobs, config.BacklogJobs)
	config.BacklogBytes = settings.PositiveOr(o.BacklogBytes, config.BacklogBytes)
	config.MaxPayloadBytes = o.MaxPayloadBytes
	if o.MaxAttempts != 0 {
		config.MaxAttempts = min(max(o.MaxAttempts, 0), maxAttempts)
	}
	config.ExpireRetries = !o.RetryExpired
	config.NeverPause = o.NeverPause
	config.KeyConcurrency = o.Keys.MaxConcurrency
	config.KeyMaxJobs = o.Keys.MaxJobs
	config.StrictKeys = o.Keys.StrictOrder
	config.SkipDeadLetters = o.Keys.SkipDeadLetters
	config.MaxConcurrency = o.Limits.MaxConcurrency
	config.StartsPerSecond = o.Limits.StartsPerSecond
	config.MaxResultBytes = settings.ResultLimit(int64(o.Results.MaxResultBytes), o.Results.bounds())
	config.History = history.Settings(o.History)
	config.DeduplicationWindow = settings.PositiveOr(o.DeduplicationWindow, settings.DefaultDeduplicationWindow)
	if o.DeduplicationWindow <= 0 {
		config.ExtendedWindow = o.Results.bounds()
	}
	config.BackoffMax = durationOr(o.BackoffMax, config.BackoffMax)
	config.BackoffInitial = durationOr(o.BackoffInitial, min(config.BackoffInitial, config.BackoffMax))
	config.Heartbeat, config.Deadline = o.liveness(config.Heartbeat, config.Deadline)
	return config.WithDefaults()
}

// validate refuses options that cannot work, or that config, their translation, has had to ignore.
// The sidecars refuse nothing, because the CRD has validated their documents. TestFieldRelations in
// api/v1alpha1 compares these rules with those of the CRD.
func (o ProducerOptions) validate(config delivery.ControllerConfig) error {
	keepsResults := o.Results != ResultOptions{}
	resultLimitIgnored := o.Results.MaxResultBytes != 0 && o.Results.MaxResultBytes != config.MaxResultBytes
	switch {
	case o.Dispatch != "" && o.Dispatch != config.Dispatch:
		return fmt.Errorf("workpulling: Dispatch is %q, and must be RoundRobin, LeastOutstanding or Batched", o.Dispatch)
	case o.Keys.MaxConcurrency < 0 || o.Keys.MaxJobs < 0 || o.Limits.MaxConcurrency < 0 || !(o.Limits.StartsPerSecond >= 0):
		return errors.New("workpulling: the numbers in Keys and Limits must not be negative")
	case o.Keys.StrictOrder && o.Keys.MaxConcurrency > 1:
		return errors.New("workpulling: Keys.StrictOrder runs one job of a key at a time, so Keys.MaxConcurrency must be 0 or 1")
	case keepsResults && o.Results.Retention <= 0:
		return errors.New("workpulling: Results needs a positive Retention")
	case keepsResults && (config.MaxResultBytes == 0 || resultLimitIgnored):
		return errors.New("workpulling: Results.MaxResultBytes must be between 1 and 8 MiB, and at least 512 below Results.MaxBytes")
	case config.Deadline <= config.Heartbeat:
		return fmt.Errorf("workpulling: Deadline (%v) must be longer than Heartbeat (%v), or no worker can stay bound",
			config.Deadline, config.Heartbeat)
	}
	return nil
}

// liveness applies Heartbeat and Deadline to their defaults. A default gives way if it would leave
// room for fewer than two heartbeats.
func (o ProducerOptions) liveness(defaultHeartbeat, defaultDeadline time.Duration) (heartbeat, deadline time.Duration) {
	heartbeat = min(durationOr(o.Heartbeat, defaultHeartbeat), maxDuration/beatsPerDeadline)
	deadline = durationOr(o.Deadline, defaultDeadline)
	switch {
	case deadline >= 2*heartbeat:
	case o.Deadline <= 0:
		deadline = beatsPerDeadline * heartbeat
	case o.Heartbeat <= 0:
		heartbeat = deadline / beatsPerDeadline
	}
	// The wire carries whole milliseconds.
	return max(heartbeat.Truncate(time.Millisecond), time.Millisecond), deadline
}

func (o *WorkerOptions) config() delivery.ConsumerConfig {
	config := delivery.DefaultConsumerConfig()
	if o.Concurrency > 0 {
		config.Concurrency = min(o.Concurrency, len(o.Flows)*protocol.MaxFlowControlWindow)
	}
	switch {
	case o.Window > 0:
		config.Window = o.Window
	case config.Concurrency > config.Window:
		config.Window = 2 * config.Concurrency // the next job of each slot is at hand
	}
	if o.HandlerTimeout != 0 {
		config.HandlerTimeout = durationOr(o.HandlerTimeout, 0)
	}
	return config.WithDefaults()
}
