package handler

// Load counts the attempts that streams hold, those that wait for a stream included.
func Load(s *Streams) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	sum := len(s.waiting)
	for _, st := range s.open {
		sum += st.load()
	}
	return sum
}

// Visitors counts the streams that have not ended.
func Visitors(s *Streams) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.visitors
}

// Polled reports whether the app has asked about the cancellation of an open request.
func Polled(h *HTTP) bool {
	h.reports.mu.Lock()
	defer h.reports.mu.Unlock()
	for _, request := range h.reports.requests {
		if request.conn.keepOpen.Load() {
			return true
		}
	}
	return false
}
