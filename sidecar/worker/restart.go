package worker

import "time"

// exitPause is how long a broken request keeps its slot. A dying process closes its sockets one by
// one, so its port could accept the next job and cost it an attempt.
const exitPause = 100 * time.Millisecond

// replacementWait is how long the operator and the kubelet may take to act on a request for a
// restart. Tests change it.
var replacementWait = 15 * time.Second

// KillAppIfHung calls kill if a hung handler requires a restart of the app, and reports whether it
// did. No job starts during kill, which must return only when the app has ended.
func (s *Sidecar) KillAppIfHung(kill func()) bool {
	if !s.Status().RestartWanted {
		return false
	}
	defer s.parts.holdJobs()()
	if !s.Status().RestartWanted {
		return false // a late answer came before the hold, so another job may have started
	}
	kill()
	s.AppExited()
	return true
}

// lateAnswer is called before a stopped attempt frees its slot. That can withdraw a request for a
// restart when the operator is already deleting the pod, with no time for a new job to finish.
func (s *sidecar) lateAnswer() {
	if s.ControlAddress == "" || s.lifetime.Err() != nil || !s.worker.Status().RestartWanted {
		return
	}
	release, expired := s.holdJobs(), time.After(replacementWait)
	go func() {
		select {
		case <-expired:
			release()
		case <-s.lifetime.Done():
		}
	}()
}

// holdJobs keeps new jobs from the app until release is called.
func (s *sidecar) holdJobs() (release func()) {
	s.app.holds.Add(1)
	s.tell()
	return func() {
		s.app.holds.Add(-1)
		s.tell()
	}
}
