package delivery

import (
	"math"
	"time"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/settings"
)

// ControllerConfig holds the tunables of the Controller. The zero value is not usable: start from DefaultControllerConfig.
type ControllerConfig struct {
	runtimeconfig.Delivery

	// RetryInterval is how long an unanswered RequestNext or Stored waits before it is sent to the
	// producer endpoint again (G-031, G-035). The default is 500 ms.
	RetryInterval time.Duration
	// MaxPayloadBytes refuses larger payloads at the door (1 MiB).
	MaxPayloadBytes int
	// MemoryBytes is how much backlog payload stays in memory; the rest is read back when its turn comes (64 MiB).
	MemoryBytes int64
	// MaxMemoryBytes bounds all payloads in memory, including those that workers wait for or have not
	// received yet (0 = no bound). Unwritten results may take another quarter of it, and unstored
	// submissions of streams an eighth. Jobs in back-off may take another five quarters.
	// One job always fits.
	MaxMemoryBytes int64
	// BackoffInitial and BackoffMax bound the exponential, jittered wait after a failed attempt (1 s, 5 min).
	BackoffInitial, BackoffMax time.Duration
	// Heartbeat and Deadline are the liveness of bindings (2 s, 10 s).
	Heartbeat, Deadline time.Duration
	// Dispatch says whose turn it is among the workers with free demand (RoundRobin).
	Dispatch Dispatch
	// QueueBackoff is how long to wait between the tries of a failing queue operation (100 ms; G-183).
	QueueBackoff time.Duration
	// IsolateConfirmAfter isolates a confirm that keeps failing (60 s).
	IsolateConfirmAfter time.Duration
	// MaxBatch is the most operations in one ApplyBatch (4,096).
	MaxBatch int
	// MaxFrameBytes bounds the payload bytes of one SequencedMessage (1 MiB); one delivery always fits.
	MaxFrameBytes int
	// WatermarkScope turns watermarks on (see WatermarkSeen). Those of another scope are ignored, so
	// changing the scope accepts the queue as it is.
	WatermarkScope string

	// WakeAhead is how long before its time a scheduled job counts in Stats.WantedSlots (1 min).
	WakeAhead time.Duration
	// MaxResultBytes is the largest result that is kept (0 = keep none).
	MaxResultBytes int
	// History says what is kept with each attempt (nothing).
	History history.Settings
	// DeduplicationWindow is that of the queue, and so how long History takes room there (10 min).
	DeduplicationWindow time.Duration
	// ExtendedWindow has the bounds of the results if ids and History stay with them, beyond DeduplicationWindow.
	ExtendedWindow queue.ResultBounds
	// Callbacks stores a queue.Callback with each outcome (off).
	Callbacks bool
	// LastSlotAfter lets a job whose abandoned try still runs take the last slot of an idle flow, once
	// no job was dispatched for this long (0 = never). It is for workers that nothing restarts.
	LastSlotAfter time.Duration
}

// DefaultControllerConfig returns the defaults of a flow.
func DefaultControllerConfig() ControllerConfig {
	return ControllerConfig{
		BacklogJobs:         1_000_000,
		BacklogBytes:        1 << 30,
		MaxAttempts:         20,
		MaxWindow:           protocol.MaxFlowControlWindow,
		QueueAttempts:       3,
		RetryInterval:       500 * time.Millisecond,
		MaxPayloadBytes:     settings.DefaultPayloadBytes,
		MemoryBytes:         64 << 20,
		BackoffInitial:      time.Second,
		BackoffMax:          5 * time.Minute,
		Heartbeat:           2 * time.Second,
		Deadline:            10 * time.Second,
		Dispatch:            RoundRobin,
		QueueBackoff:        100 * time.Millisecond,
		IsolateConfirmAfter: time.Minute,
		MaxBatch:            4096,
		MaxFrameBytes:       1 << 20,
		WakeAhead:           time.Minute,
	}
}

// ConsumerConfig holds the tunables of the Consumer. The zero value is not usable: start from DefaultConsumerConfig.
type ConsumerConfig struct {
	// Window is the most unsettled deliveries that a worker keeps, from 1 to 10,000 (G-180). The default is 50.
	Window int
	// Concurrency is the most handlers at a time (1).
	Concurrency int
	// MaxJobs is the most jobs that the worker starts, of all flows together (0 = no limit). Set it
	// only if the host replaces a worker that reports a ConsumerStatus.Replace.
	MaxJobs int
	// ResendInterval is how long a worker waits before it repeats a registration, a request or a
	// settlement (G-181). The default is 2 s. While idle, the wait grows by half each time, up to 30 s.
	ResendInterval time.Duration
	// HandlerTimeout abandons an attempt that runs longer (5 min; 0 = never).
	HandlerTimeout time.Duration
	// RestartHung makes the worker stop taking jobs and ask for a restart when an abandoned handler
	// has not answered within HangGrace (off). Set it only if the host can restart the app.
	RestartHung bool
	// HangPolicy tells the producer what the host does about an abandoned handler. A cancellation
	// can be forced only if the policy allows it (none).
	HangPolicy protocol.HangPolicy
	// ForceCancelAfter forces every cancellation after that time (0 = never).
	ForceCancelAfter time.Duration
	// ConfirmDelay is how long after a batch of settlements the next one waits for company (5 ms).
	ConfirmDelay time.Duration
	// MaxProducers is how many producers are remembered, for all flows together (1,024; 0 = no limit).
	// ProducerIdle is how long a silent one is remembered (5 min; 0 = forever). Both bound memory.
	MaxProducers int
	ProducerIdle time.Duration
	// MemoryBytes bounds the payloads of unsettled deliveries, of all flows together (0 = no bound).
	// Each flow has an equal share, and receives no job that would take most of it.
	MemoryBytes int64
}

// DefaultConsumerConfig returns the defaults stated at the fields.
func DefaultConsumerConfig() ConsumerConfig {
	return ConsumerConfig{
		Window:         50,
		Concurrency:    1,
		ResendInterval: 2 * time.Second,
		HandlerTimeout: 5 * time.Minute,
		ConfirmDelay:   5 * time.Millisecond,
		MaxProducers:   1024,
		ProducerIdle:   5 * time.Minute,
	}
}

// WithDefaults returns the configuration that a Controller runs with. It replaces unusable values
// by their defaults or the nearest bound, and keeps zero where the field gives it a meaning.
func (c ControllerConfig) WithDefaults() ControllerConfig {
	d := DefaultControllerConfig()
	c.RetryInterval = settings.PositiveOr(c.RetryInterval, d.RetryInterval)
	c.MaxPayloadBytes = settings.PositiveOr(c.MaxPayloadBytes, d.MaxPayloadBytes)
	c.MemoryBytes = settings.PositiveOr(c.MemoryBytes, d.MemoryBytes)
	c.MaxMemoryBytes = max(0, c.MaxMemoryBytes)
	c.BackoffInitial = settings.PositiveOr(c.BackoffInitial, d.BackoffInitial)
	c.BackoffMax = settings.PositiveOr(c.BackoffMax, d.BackoffMax)
	c.Heartbeat = settings.PositiveOr(c.Heartbeat, d.Heartbeat)
	c.Deadline = settings.PositiveOr(c.Deadline, d.Deadline)
	c.MaxWindow = settings.PositiveOr(c.MaxWindow, d.MaxWindow)
	c.QueueAttempts = settings.PositiveOr(c.QueueAttempts, d.QueueAttempts)
	c.QueueBackoff = settings.PositiveOr(c.QueueBackoff, d.QueueBackoff)
	c.IsolateConfirmAfter = settings.PositiveOr(c.IsolateConfirmAfter, d.IsolateConfirmAfter)
	c.MaxBatch = settings.PositiveOr(c.MaxBatch, d.MaxBatch)
	c.MaxFrameBytes = settings.PositiveOr(c.MaxFrameBytes, d.MaxFrameBytes)
	c.BacklogJobs = max(0, c.BacklogJobs)
	c.BacklogBytes = max(0, c.BacklogBytes)
	c.MaxAttempts = max(0, c.MaxAttempts)
	c.WakeAhead = settings.PositiveOr(c.WakeAhead, d.WakeAhead)
	c.KeyConcurrency = max(0, c.KeyConcurrency)
	c.KeyMaxJobs = max(0, c.KeyMaxJobs)
	c.MaxConcurrency = max(0, c.MaxConcurrency)
	if math.IsNaN(c.StartsPerSecond) || c.StartsPerSecond < 0 {
		c.StartsPerSecond = 0
	}
	c.BackoffMax = max(c.BackoffMax, c.BackoffInitial)
	c.MaxWindow = min(c.MaxWindow, protocol.MaxFlowControlWindow)
	if c.Dispatch != LeastOutstanding && c.Dispatch != Batched {
		c.Dispatch = RoundRobin
	}
	return c
}

// WithDefaults returns the configuration that a Consumer runs with, like
// ControllerConfig.WithDefaults.
func (c ConsumerConfig) WithDefaults() ConsumerConfig {
	d := DefaultConsumerConfig()
	c.Window = settings.PositiveOr(c.Window, d.Window)
	c.Concurrency = settings.PositiveOr(c.Concurrency, d.Concurrency)
	c.ResendInterval = settings.PositiveOr(c.ResendInterval, d.ResendInterval)
	c.ConfirmDelay = settings.PositiveOr(c.ConfirmDelay, d.ConfirmDelay)
	c.Window = min(c.Window, protocol.MaxFlowControlWindow)
	c.HandlerTimeout = max(0, c.HandlerTimeout)
	c.MemoryBytes = max(0, c.MemoryBytes)
	c.MaxProducers = max(0, c.MaxProducers)
	c.ProducerIdle = max(0, c.ProducerIdle)
	c.MaxJobs = max(0, c.MaxJobs)
	return c
}
