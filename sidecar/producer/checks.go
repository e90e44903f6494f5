package producer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/workpulling/workpulling/internal/process/health"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
)

// probeTimeout bounds how long a probe waits for the controller.
const probeTimeout = 5 * time.Second

// checks returns the health probes. A leader is ready once its queue is loaded, even if the flow is
// suspended or draining. A standby is ready when it can read the shared queue, because it can then
// forward jobs to the leader and take over.
func (s *sidecar) checks() health.Checks {
	readStats := func() (endpoint.ProducerStats, error) {
		ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
		defer cancel()
		return s.member.stats(ctx)
	}
	return health.Checks{
		Startup: func() error {
			if !s.serving.Load() {
				return errors.New("not listening yet")
			}
			return nil
		},
		Readiness: func() error {
			stats, err := readStats()
			switch {
			case errors.Is(err, errStandby):
				return s.member.canTakeOver()
			case err != nil:
				return fmt.Errorf("the controller does not answer: %w", err)
			case stats.Failure != nil:
				return fmt.Errorf("reliable delivery failed at stage %s", stats.Failure.Stage)
			case stats.Phase != delivery.PhaseRunning && s.member.shared && stats.Epoch == 0:
				return s.member.canTakeOver() // still counts as a standby until the load succeeds
			case stats.Phase != delivery.PhaseRunning:
				return fmt.Errorf("the queue is being loaded: %s", cmp.Or(stats.QueueMessage, "no error so far"))
			}
			return nil
		},
		Liveness: func() error {
			if _, err := readStats(); !errors.Is(err, errStandby) {
				return err
			}
			return nil
		},
	}
}

// canTakeOver returns an error if this member cannot read the queue, and so could not take over.
func (m *member) canTakeOver() error {
	if readError := m.view.Load().readError; readError != "" {
		return fmt.Errorf("the queue cannot be read: %s", readError)
	}
	return nil
}
