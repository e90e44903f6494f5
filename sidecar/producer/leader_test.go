package producer_test

import (
	"net"
	"sync/atomic"
	"testing"

	"github.com/workpulling/workpulling/internal/testkit"
)

// service is the operator's Service: the next misses connections go to a replica that does not lead.
type service struct {
	net.Listener
	misses atomic.Int32
}

func (s *service) Accept() (net.Conn, error) {
	for {
		conn, err := s.Listener.Accept()
		if err != nil || s.misses.Add(-1) < 0 {
			return conn, err
		}
		_ = conn.Close()
	}
}

// Of a thousand flows, one meets the standby ten times in a row. A back-off for each would outlast the patience of this test.
func TestTheLeaderIsFoundBehindItsStandbys(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	p := newPod(t)
	p.operator.service.misses.Store(10)
	p.start()
	p.until("the leader has a report", func() bool { return p.operator.stats() != nil })
}

// A back-off that grew with each handover would outlast this test's timeout.
func TestReportsResumeAfterEachOfManyHandovers(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	p := newPod(t)
	p.operator.handovers.Store(10)
	p.start()
	p.until("the last leader has a report", func() bool { return p.operator.handovers.Load() < 0 })
}
