package launcher

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
)

var errJobEnded = errors.New("the job has ended")

// attempt is a delivery whose command is running.
type attempt struct {
	id    uint64
	send  func(*appv1.AppFrame)
	stop  context.CancelCauseFunc
	ended chan struct{}
	// retryAfter is nil unless the command has asked for a later try.
	retryAfter atomic.Pointer[time.Duration]
	drain      drainState
	// replaceWorker is set once the command has asked for a new worker.
	replaceWorker atomic.Bool

	// mu admits one checkpoint at a time, so that each reply belongs to the one that is waiting.
	mu         sync.Mutex
	checkpoint []byte
	replies    chan *appv1.CheckpointReply
}

func newAttempt(d *appv1.Delivery, send func(*appv1.AppFrame), stop context.CancelCauseFunc) *attempt {
	return &attempt{
		id: d.GetId(), send: send, stop: stop, ended: make(chan struct{}),
		checkpoint: d.GetCheckpoint(), replies: make(chan *appv1.CheckpointReply, 1),
		drain: drainState{signals: make(chan syscall.Signal, 1)},
	}
}

func (a *attempt) report(report *appv1.Report) {
	report.DeliveryId = a.id
	a.send(&appv1.AppFrame{Reports: []*appv1.Report{report}})
}

// saveCheckpoint returns nil once the checkpoint is durable or, with noWait, once the sidecar has it.
func (a *attempt) saveCheckpoint(data []byte, noWait bool) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	// A nil slice would mean no checkpoint, and get no reply.
	a.report(&appv1.Report{Checkpoint: append([]byte{}, data...), CheckpointNoWait: noWait})
	select {
	case <-a.ended:
		return errJobEnded
	case reply := <-a.replies:
		if code := reply.GetCode(); code != "" && code != "pending" {
			return fmt.Errorf("the checkpoint was refused (%s): %s", code, reply.GetText())
		}
	}
	a.checkpoint = data
	return nil
}

// loadCheckpoint returns the latest checkpoint of this or an earlier attempt.
func (a *attempt) loadCheckpoint() []byte {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.checkpoint
}

func (a *attempt) checkpointAnswered(reply *appv1.CheckpointReply) {
	select {
	case a.replies <- reply:
	default: // no checkpoint is waiting
	}
}
