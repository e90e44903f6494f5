package delivery

import (
	"math"
	"unique"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/delivery/internal/failures"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/tasks"
)

// This file has the uses of a job's CloudEvents type, which names its task.

// noTask is the task of the jobs without a type.
var noTask = unique.Make("")

// taskOfBody returns the task of a job whose payload is in memory.
func (j *job) taskOfBody() failures.Task {
	if name := cloudevents.TypeOf(j.Body.Headers); name != "" {
		return unique.Make(cloudevents.Clip(name))
	}
	return noTask
}

// taskName returns the job's type, and false unless this Controller has dispatched the job.
func (j *job) taskName() (name string, known bool) {
	if j.task == (failures.Task{}) {
		return "", false
	}
	return j.task.Value(), true
}

// scheduleOf returns the options that a submission is stored with; see ControllerConfig.KeyByType.
func (in *intake) scheduleOf(m *protocol.Produced) *protocol.Schedule {
	hasKey := m.Schedule != nil && m.Schedule.Key != ""
	if !in.cfg.KeyByType || hasKey || !in.hasFeatures {
		return m.Schedule
	}
	key := cloudevents.Clip(cloudevents.TypeOf(m.Job.Headers))
	if key == "" || protocol.CheckID("key", key) != nil {
		return m.Schedule
	}
	var keyed protocol.Schedule
	if m.Schedule != nil {
		keyed = *m.Schedule
	}
	keyed.Key = key
	keyed.KeyInherited = keyed.Held
	return &keyed
}

// reportAttempt passes the try that has just ended on p to the host. Call it before the try is counted.
func (s *settler) reportAttempt(now Now, j *job, p *pod, m *protocol.Settlement) {
	if j.cancel != notCancelled && m.Outcome != protocol.Confirmed {
		return // the handler was told to stop, so this is no failure
	}
	name, known := j.taskName()
	a := tasks.Attempt{
		JobRef: j.Ref(), Type: name, TypeUnknown: !known, HasKey: j.Key != 0, Worker: p.worker.PodName,
		Outcome: m.Outcome, Duration: min(max(m.Duration, 0), maxAttemptDuration), Wait: math.MaxInt64,
	}
	if a.Duration == 0 && known { // the worker did not tell
		a.Duration = now - j.startedAt
	}
	triedBefore := j.Attempts+j.Uncounted > 0 || j.hasHistory || j.Postponed || j.wasDeadLetter
	if triedBefore || !known {
		a.Wait = tasks.NoWait
	} else if j.Timed() {
		a.Wait = max(0, now-a.Duration-j.Due())
	}
	s.todo.Attempts = append(s.todo.Attempts, a)
}
