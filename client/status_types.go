package client

import (
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/tasks"
)

// Status describes a flow at one moment.
type Status struct {
	Name      string    `json:"name"`
	Namespace string    `json:"namespace,omitempty"`
	Time      time.Time `json:"time"`
	// State is Running, Loading, Suspended, Draining or Failed. It is Unavailable if no producer is
	// known to run, and Missing if the flow does not exist.
	State string `json:"state"`
	// Queue is Local, PostgreSQL or Memory.
	Queue     string    `json:"queue,omitempty"`
	Diagnosis Diagnosis `json:"diagnosis"`
	// OtherProblems also need a person, but are less urgent than Diagnosis.
	OtherProblems []Diagnosis `json:"otherProblems,omitempty"`
	// LastLoss says what was missing when the flow was last resumed on a queue that had lost writes.
	LastLoss string `json:"lastLoss,omitempty"`
	// Counts come from the producer, or without Live from the operator's last report. They are nil if
	// neither is known, as before the queue is loaded.
	Counts *Counts `json:"counts,omitempty"`
	Pools  []Pool  `json:"pools"`
	// Live is what only the producer knows. If it was asked and did not answer, LiveError says why.
	Live      *Live  `json:"live,omitempty"`
	LiveError *Error `json:"liveError,omitempty"`
}

// Health ranks a Diagnosis.
type Health string

const (
	// HealthOK means that jobs move, or that there is nothing to do.
	HealthOK Health = "OK"
	// HealthWarning means that jobs wait on purpose or for a moment, or that some need a person.
	HealthWarning Health = "Warning"
	// HealthError means that jobs will not move until a person acts.
	HealthError Health = "Error"
)

// Action is a step of a remedy as data. Its Verb is "list", for the jobs of a State and a Type, or "resume".
type Action = flowstate.Action

// Diagnosis says why jobs are not moving, or that they are.
type Diagnosis struct {
	Health Health `json:"health"`
	// Reason is one word for programs. Where a condition is the cause, it is that condition's reason.
	Reason string `json:"reason"`
	// Cause and Remedy are clauses without a final period. Remedy is empty if nothing needs doing.
	Cause  string `json:"cause"`
	Remedy string `json:"remedy,omitempty"`
	// Action is the remedy's first step, if the producer or the client has named one.
	Action Action `json:"action,omitzero"`
	// Job, Key and Worker are set if a problem in the producer's report names one.
	Job    string `json:"job,omitempty"`
	Key    string `json:"key,omitempty"`
	Worker string `json:"worker,omitempty"`
}

// String returns the cause and the remedy as one sentence.
func (d Diagnosis) String() string {
	if d.Remedy == "" {
		return d.Cause + "."
	}
	return d.Cause + "; " + d.Remedy + "."
}

// Pool describes a pool that pulls from the flow.
type Pool struct {
	Name string `json:"name"`
	// Desired is spec.replicas. Replicas counts the workers that are not draining, and Ready those of
	// them whose app answers.
	Desired  int32 `json:"desired"`
	Replicas int32 `json:"replicas"`
	Ready    int32 `json:"ready"`
	Draining int32 `json:"draining"`
	// Problem says why the pool is not ready.
	Problem string `json:"problem,omitempty"`
	// Autoscaling is zero for a pool without spec.autoscaling, and in a standalone run.
	Autoscaling ReplicaRange `json:"autoscaling,omitzero"`
	// Scaling says why a pool with any kind of autoscaler has its size.
	Scaling string `json:"scaling,omitempty"`
}

// ReplicaRange is the range in which the operator keeps a pool's replicas.
type ReplicaRange struct {
	MinReplicas int32 `json:"minReplicas"`
	MaxReplicas int32 `json:"maxReplicas"`
}

// Live is a producer's own account of its flow.
type Live struct {
	// Session changes whenever the Totals start again from zero.
	Session string `json:"session"`
	Totals  Totals `json:"totals"`
	// WaitSeconds is roughly how long the oldest due job has waited.
	WaitSeconds float64 `json:"waitSeconds"`
	// BacklogFull is set while new jobs have to wait for room.
	BacklogFull bool `json:"backlogFull"`
	// BlockedKeys counts the keys whose jobs wait behind a dead letter.
	BlockedKeys int `json:"blockedKeys"`
	// OwedFailureJobs counts the dead letters whose failure jobs find no room in the queue.
	OwedFailureJobs int64 `json:"owedFailureJobs,omitempty"`
	// PendingCallbacks are the outcomes that the flow's callback has yet to deliver.
	PendingCallbacks int64    `json:"pendingCallbacks"`
	KeepsResults     bool     `json:"keepsResults"`
	Workers          []Worker `json:"workers"`
	Sources          []Source `json:"sources,omitempty"`
	// LoweredLimits explain each size limit of the spec that the producer's memory limit lowers.
	LoweredLimits []string `json:"loweredLimits,omitempty"`
	// Tasks is nil until a job with a type has run.
	Tasks     *Tasks     `json:"tasks,omitempty"`
	Schedules []Schedule `json:"schedules,omitempty"`
	// LimitedTasks are the tasks that have a limit or are suspended.
	LimitedTasks []LimitedTask `json:"limitedTasks,omitempty"`
	// DeclaredTasks are the names of the tasks that the workers have announced.
	DeclaredTasks []string `json:"declaredTasks,omitempty"`
	// Parameters has those of each task whose workers have all announced them.
	Parameters map[string]*protocol.Parameters `json:"parameters,omitempty"`
}

// KnownTasks returns the sorted names of the tasks that the workers have announced, or of which a job has run.
func (l *Live) KnownTasks() []string {
	if l == nil {
		return nil
	}
	names := slices.Clone(l.DeclaredTasks)
	for _, task := range ptr.Deref(l.Tasks, Tasks{}).Items {
		if task.Type != tasks.Other {
			names = append(names, task.Type)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// suspendedJobs counts the due jobs of suspended tasks.
func (l *Live) suspendedJobs() (jobs int64) {
	for _, task := range l.LimitedTasks {
		if task.Suspended {
			jobs += task.Waiting
		}
	}
	return jobs
}

// AtBrokers counts the messages that wait at the brokers of all sources, as far as that is known.
func (l *Live) AtBrokers() (messages int64) {
	if l == nil {
		return 0
	}
	for _, source := range l.Sources {
		if source.Depth != nil {
			messages += *source.Depth
		}
	}
	return messages
}

// Rates are events per second between two statuses.
type Rates struct {
	Stored    float64 `json:"stored"`
	Confirmed float64 `json:"confirmed"`
	// FailedAttempts includes those that are retried.
	FailedAttempts float64 `json:"failedAttempts"`
	// SecondsToEmpty is when the due jobs and the messages at brokers will be finished at this pace. It
	// is 0 if there are none, if their number is not falling, or if too few have finished to tell.
	// It leaves out the jobs of suspended tasks.
	SecondsToEmpty float64 `json:"secondsToEmpty,omitempty"`
}

// minFinished is how many jobs must finish between two statuses for a time to empty. A single long
// job that happens to end within a short sample would suggest a far higher rate.
const minFinished = 10

// RatesSince returns the rates between an earlier status and s. It returns false unless both are
// live and of the same session.
func (s Status) RatesSince(earlier Status) (Rates, bool) {
	seconds := s.Time.Sub(earlier.Time).Seconds()
	if s.Live == nil || earlier.Live == nil || s.Live.Session != earlier.Live.Session || seconds <= 0 {
		return Rates{}, false
	}
	rate := func(now, then uint64) float64 { return (float64(now) - float64(then)) / seconds }
	now, then := s.Live.Totals, earlier.Live.Totals
	rates := Rates{
		Stored: rate(now.Stored, then.Stored), Confirmed: rate(now.Confirmed, then.Confirmed),
		FailedAttempts: rate(now.FailedAttempts, then.FailedAttempts),
	}
	arriving := max(0, rates.Stored+float64(s.Live.AtBrokers()-earlier.Live.AtBrokers())/seconds)
	finished := float64(now.Confirmed+now.DeadLettered) - float64(then.Confirmed+then.DeadLettered)
	if fall := finished/seconds - arriving; fall > 0 && finished >= minFinished && s.Counts != nil {
		due := s.Counts.Blocked + s.Counts.Runnable + s.Counts.Running - s.Live.suspendedJobs()
		rates.SecondsToEmpty = float64(max(due, 0)+s.Live.AtBrokers()) / fall
	}
	return rates, true
}
