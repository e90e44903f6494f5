package handler

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
)

// checkpoints are those of one delivery that wait for an earlier one. Only the latest is stored,
// and its answer is also that of those it has replaced. The fields but saved belong to Streams.mu.
type checkpoints struct {
	saved  sync.WaitGroup
	saving bool
	latest []byte
	// wait says that one of them may be answered only when latest is durable.
	wait bool
	// refused has an entry for each of them: nil, or why it is refused whatever becomes of latest.
	refused []error
}

// report applies one report of the app. An error ends the stream.
func (st *stream) report(report *appv1.Report) error {
	control, err := st.acceptReport(report)
	if report.LogOffset != nil {
		_, _ = control.Log().WriteAt(report.GetLog(), report.GetLogOffset()) // it never fails
	} else {
		_, _ = control.Log().Write(report.GetLog()) // likewise
	}
	// These calls may wait for the worker's loop, so they hold no lock.
	if limits := report.GetLimits(); limits != nil {
		control.DeclareLimits(limitsOf(limits))
	}
	if p := report.GetProgress(); p != nil {
		control.UpdateProgress(membersOf(p))
	}
	if ms := report.GetExtendTimeoutMilliseconds(); ms > 0 {
		control.ExtendTimeout(time.Duration(min(ms, math.MaxInt32)) * time.Millisecond)
	}
	return err
}

// membersOf returns nil for each member that the app has left out. On the wire, that is a zero.
func membersOf(p *appv1.Progress) (percent *float64, message *string) {
	if p.GetPercent() != 0 || p.GetResetPercent() {
		percent = &p.Percent
	}
	if p.GetMessage() != "" {
		message = &p.Message
	}
	return percent, message
}

// acceptReport finds the attempt of a report, and queues its checkpoint. The attempt of an answered
// or unknown delivery is the zero value, which refuses checkpoints as fenced.
func (st *stream) acceptReport(report *appv1.Report) (control endpoint.Attempt, err error) {
	st.owner.mu.Lock()
	defer st.owner.mu.Unlock()
	id := report.GetDeliveryId()
	a := st.sent[id]
	if a == nil {
		a = &attempt{ctx: context.Background()}
	}
	control = endpoint.AttemptOf(a.ctx)
	if report.Checkpoint == nil {
		return control, nil
	}
	if st.saving+len(st.replies) >= maxUnread+len(st.sent) {
		return endpoint.Attempt{}, status.Error(codes.ResourceExhausted, "the app sends checkpoints and does not wait for the replies")
	}
	if a.checkpoints == nil {
		a.checkpoints = new(checkpoints)
	}
	c := a.checkpoints
	var refusal error
	if len(report.GetCheckpoint()) > protocol.MaxCheckpointBytes {
		refusal = control.SaveCheckpoint(context.Background(), report.GetCheckpoint()) // refuses it at once
	} else {
		c.latest = report.GetCheckpoint()
		c.wait = c.wait || !report.GetCheckpointNoWait()
	}
	c.refused = append(c.refused, refusal)
	st.saving++
	if !c.saving {
		c.saving = true
		c.saved.Go(func() { st.saveCheckpoints(id, control, c) })
	}
	return control, nil
}

// saveCheckpoints stores the checkpoints of one delivery until none waits, and replies in order.
func (st *stream) saveCheckpoints(id uint64, control endpoint.Attempt, c *checkpoints) {
	mu := &st.owner.mu
	mu.Lock()
	defer mu.Unlock()
	for len(c.refused) > 0 {
		data, refused, wait := c.latest, c.refused, c.wait
		c.latest, c.refused, c.wait = nil, nil, false
		var err error
		durable := true
		if data != nil {
			mu.Unlock()
			if wait {
				err = control.SaveCheckpoint(context.Background(), data) // the worker bounds the wait
			} else {
				durable, err = control.QueueCheckpoint(context.Background(), data, 0)
			}
			mu.Lock()
		}
		for _, refusal := range refused {
			reply := &appv1.CheckpointReply{DeliveryId: id}
			if cause, ok := errors.AsType[*endpoint.RefusedError](errors.Join(refusal, err)); ok {
				reply.Code, reply.Text = string(cause.Code), cause.Reason
			} else if !durable {
				reply.Code, reply.Text = "pending", pendingText
			}
			st.replies = append(st.replies, reply)
		}
		st.saving -= len(refused)
		st.wakeUp()
	}
	c.saving = false
}
