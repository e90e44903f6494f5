// Package flowreport holds the types in which a producer describes its flow. They depend on the
// Kubernetes API, so they are kept out of jobs and jobjson, which every Go worker links.
package flowreport

import (
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Status is the flow at one moment. It is made from memory, without a read of the queue.
type Status struct {
	State            string           `json:"state"`
	Session          string           `json:"session"`
	Counts           *jobjson.Counts  `json:"counts,omitempty"`
	Totals           jobjson.Totals   `json:"totals"`
	WaitSeconds      float64          `json:"waitSeconds"`
	BacklogFull      bool             `json:"backlogFull"`
	BlockedKeys      int              `json:"blockedKeys"`
	KeepsResults     bool             `json:"keepsResults"`
	PendingCallbacks int64            `json:"pendingCallbacks"`
	OwedFailureJobs  int64            `json:"owedFailureJobs,omitempty"`
	Workers          []jobjson.Worker `json:"workers"`
	Sources          []jobjson.Source `json:"sources,omitempty"`
	LoweredLimits    []string         `json:"loweredLimits,omitempty"`
	// Tasks is nil until a job with a type has run.
	Tasks     *jobjson.Tasks     `json:"tasks,omitempty"`
	Schedules []jobjson.Schedule `json:"schedules,omitempty"`
	// LimitedTasks is nil only from a producer that can neither limit nor suspend a task.
	LimitedTasks []jobjson.LimitedTask `json:"limitedTasks,omitzero"`
	// DeclaredTasks is nil until a worker has announced its tasks.
	DeclaredTasks *protocol.TaskTable `json:"declaredTasks,omitempty"`
	// PoolFailures has the latest failure of each pool that is paused or has a broken worker, as the caller
	// may read it. A pool's own status lacks the handler's text.
	PoolFailures map[string]string `json:"poolFailures,omitempty"`
	// WaitsFor says what the jobs wait for.
	WaitsFor string `json:"waitsFor,omitempty"`
	// SuspendDispatch is the setting in force. It is nil from a producer that has no such setting.
	SuspendDispatch *bool `json:"suspendDispatch,omitempty"`
	// IntakeClosed is set while a suspension or a deletion makes the flow refuse new jobs.
	IntakeClosed bool `json:"intakeClosed,omitempty"`
	// Problems has all that is wrong. The fields below repeat parts of it for programs that read the route.
	Problems []flowstate.Problem `json:"problems"`

	Failure          string `json:"failure,omitempty"`
	QueueProblem     string `json:"queueProblem,omitempty"`
	QueueLacksMemory bool   `json:"queueLacksMemory,omitempty"`
	QueueFull        bool   `json:"queueFull,omitempty"`
	Stall            string `json:"stall,omitempty"`
	CallbackFailure  string `json:"callbackFailure,omitempty"`
}
