package producer

import (
	"context"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/sidecar/producer/internal/schedules"
)

// schedules returns nil while this member stands by.
func (m *member) schedules() *schedules.Runner {
	if term := m.term.Load(); term != nil {
		return term.schedules
	}
	return nil
}

// Schedules describes the flow's schedules for the intake's status.
func (m *member) Schedules(stats endpoint.ProducerStats) []jobjson.Schedule {
	return m.schedules().Report().ForTasks(stats.Stats).Schedules
}

// RunSchedule is schedules.Runner.RunNow for the intake.
func (m *member) RunSchedule(ctx context.Context, name, request string) (string, error) {
	if runner := m.schedules(); runner != nil {
		return runner.RunNow(ctx, name, request)
	}
	return "", endpoint.ErrUnavailable
}

// statsForMetrics starts the series of scheduled tasks at zero, because rate() misses a series' first value.
func (s *sidecar) statsForMetrics(ctx context.Context) (endpoint.ProducerStats, error) {
	stats, err := s.member.stats(ctx)
	for _, schedule := range s.wanted.Load().Value.Schedules {
		stats.Tasks.AddEmptyRow(schedule.Type)
	}
	return stats, err
}
