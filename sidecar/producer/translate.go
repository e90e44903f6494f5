package producer

import (
	"time"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/settings"
	"github.com/workpulling/workpulling/sidecar/producer/queuespec"
)

// Values of runtimeconfig.Producer.QueueType.
const (
	queueLocal      = queuespec.Local
	queueMemory     = queuespec.Memory
	queuePostgreSQL = queuespec.PostgreSQL
)

// controllerConfig translates the document; zero values mean the API's defaults, except where zero has a meaning of its own.
func controllerConfig(document runtimeconfig.Producer) delivery.ControllerConfig {
	return delivery.ControllerConfig{
		Delivery:            document.Delivery,
		RetryInterval:       milliseconds(document.RetryIntervalMS),
		MaxPayloadBytes:     maxPayload(document),
		WatermarkScope:      watermarkScope(document),
		BackoffInitial:      milliseconds(document.BackoffInitialMS),
		BackoffMax:          milliseconds(document.BackoffMaxMS),
		Heartbeat:           seconds(document.HeartbeatSec),
		Deadline:            seconds(document.DeadlineSec),
		Dispatch:            delivery.Dispatch(document.Dispatch),
		QueueBackoff:        milliseconds(document.QueueBackoffMS),
		WakeAhead:           seconds(document.WakeAheadSec),
		MaxResultBytes:      maxResult(document),
		History:             history.Settings{Logs: document.KeepLogs, Inputs: document.KeepInputs},
		DeduplicationWindow: deduplication(document),
		ExtendedWindow:      extendedWindow(document),
		Callbacks:           document.CallbackURL != "" && !document.NoJobCallbacks,
	}.WithDefaults()
}

// resultBounds says which results the flow keeps.
func resultBounds(document runtimeconfig.Producer) queue.ResultBounds {
	if document.ResultRetentionSec <= 0 || document.ResultsMaxBytes <= queue.ResultOverhead {
		return queue.ResultBounds{}
	}
	return queue.ResultBounds{MaxAge: seconds(document.ResultRetentionSec), MaxBytes: document.ResultsMaxBytes}
}

// extendedWindow says for how long ids may outlast the deduplication window.
func extendedWindow(document runtimeconfig.Producer) queue.ResultBounds {
	if !document.IDsFollowResults {
		return queue.ResultBounds{}
	}
	return resultBounds(document)
}

// maxResult is the flow's limit for one result, or 0 if it keeps none.
func maxResult(document runtimeconfig.Producer) int {
	return settings.ResultLimit(document.MaxResultBytes, resultBounds(document))
}

func milliseconds(value int64) time.Duration { return time.Duration(max(value, 0)) * time.Millisecond }

// seconds converts a setting to a duration. 0 stays 0, so that the user of the value can apply its
// default.
func seconds(value int64) time.Duration { return time.Duration(max(value, 0)) * time.Second }

// maxPayload is the flow's limit for one payload.
func maxPayload(document runtimeconfig.Producer) int {
	limit := settings.PositiveOr(document.PayloadMaxBytes, settings.DefaultPayloadBytes)
	return int(min(limit, protocol.MaxPayloadBytes))
}

// intakeOf returns whether the flow takes and dispatches jobs. An empty Intake means open, because
// an operator that omits it supports no other state.
func intakeOf(document runtimeconfig.Producer) delivery.SetIntake {
	switch document.Intake {
	case runtimeconfig.IntakeSuspended:
		return delivery.SetIntake{}
	case runtimeconfig.IntakeDraining:
		return delivery.SetIntake{Dispatch: !document.SuspendDispatch}
	default:
		return delivery.SetIntake{Open: true, Dispatch: !document.SuspendDispatch}
	}
}

// deduplication is how long a settled id is remembered at least. 0 in the document is zero.
func deduplication(document runtimeconfig.Producer) time.Duration {
	return seconds(document.DeduplicationSec)
}
