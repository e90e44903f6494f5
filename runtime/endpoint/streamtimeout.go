package endpoint

import (
	"errors"
	"sync"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol/wire"
	"github.com/workpulling/workpulling/runtime/traffic"
)

// errSilent ends a producer stream that says nothing, so that others get its credit.
var errSilent = errors.New("the stream was silent for longer than the flow allows")

// pingBytes is more than the pings of the longest stream timeout.
const pingBytes = 64 << 10

// silenceTimer limits the wait for a stream's next frame. A frame that still arrives gets more time.
type silenceTimer struct {
	meter  *traffic.Meter
	expire func()

	mu    sync.Mutex
	timer *time.Timer
	limit time.Duration // 0 while stopped
	// What the connection had received at the start of the wait, and at the last check.
	first, checked int64
}

// start begins a wait, which has no limit if limit is 0.
func (s *silenceTimer) start(limit time.Duration) {
	if limit <= 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limit, s.first = limit, s.meter.BytesRead()
	s.checked = s.first
	if s.timer == nil {
		s.timer = time.AfterFunc(limit, s.check)
	} else {
		s.timer.Reset(limit)
	}
}

func (s *silenceTimer) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.limit = 0; s.timer != nil {
		s.timer.Stop()
	}
}

func (s *silenceTimer) check() {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch received := s.meter.BytesRead(); {
	case s.limit == 0:
	case received-s.checked > pingBytes && received-s.first <= wire.MaxMessageBytes: // more would belong to other streams
		s.checked = received
		s.timer.Reset(s.limit)
	default:
		s.expire()
	}
}
