package workpulling

import (
	"cmp"
	"fmt"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
)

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
	if option <= 0 {
		return otherwise
	}
	return min(option, maxDuration)
}

func (o ProducerOptions) config() (delivery.ControllerConfig, error) {
	config := delivery.DefaultControllerConfig()
	config.DeliveryConfirmation = true
	config.LastSlotAfter = 5 * time.Second
	config.Dispatch = cmp.Or(o.Dispatch, config.Dispatch)
	if o.BacklogJobs > 0 {
		config.BacklogJobs = o.BacklogJobs
	}
	if o.BacklogBytes > 0 {
		config.BacklogBytes = o.BacklogBytes
	}
	if o.MaxPayloadBytes > 0 {
		config.MaxPayloadBytes = o.MaxPayloadBytes
	}
	if o.MaxAttempts != 0 {
		config.MaxAttempts = min(max(o.MaxAttempts, 0), maxAttempts)
	}
	config.KeyConcurrency, config.StrictKeys, config.SkipDeadLetters = o.Keys.MaxConcurrency, o.Keys.StrictOrder, o.Keys.SkipDeadLetters
	config.MaxConcurrency, config.StartsPerSecond = o.Limits.MaxConcurrency, o.Limits.StartsPerSecond
	config.MaxResultBytes = o.Results.maxResult()
	config.BackoffMax = durationOr(o.BackoffMax, config.BackoffMax)
	config.BackoffInitial = durationOr(o.BackoffInitial, min(config.BackoffInitial, config.BackoffMax))
	config.Heartbeat, config.Deadline = o.liveness(config.Heartbeat, config.Deadline)
	if config.Deadline <= config.Heartbeat {
		return config, fmt.Errorf("workpulling: Deadline (%v) must be longer than Heartbeat (%v), or no worker can stay bound",
			config.Deadline, config.Heartbeat)
	}
	return config, nil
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
	config.Window = min(config.Window, protocol.MaxFlowControlWindow)
	if o.HandlerTimeout != 0 {
		config.HandlerTimeout = durationOr(o.HandlerTimeout, 0)
	}
	return config
}
