package flow

import (
	"cmp"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/internal/base/shell"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// queueID chooses the flow's queue. If the annotation is missing, the id comes from the status
// (the flow was replaced in place) or from the claim (the volume was retained or restored).
func (o *observation) queueID() string {
	if o.flow.Annotations[v1alpha1.AnnotationQueueID] != "" {
		return o.flow.QueueID()
	}
	if q := o.flow.Status.Queue; q != nil && q.ID != "" {
		return q.ID
	}
	return cmp.Or(o.claimQueueID(), string(o.flow.UID))
}

func (o *observation) claimQueueID() string {
	if o.claim == nil || o.claim.DeletionTimestamp != nil {
		return ""
	}
	return o.claim.Annotations[v1alpha1.AnnotationQueueID]
}

// loadedQueueID is the id of the queue that the producer has loaded, or empty.
func (o *observation) loadedQueueID() string {
	if !o.stats.Connected || !flowstats.Loaded(o.stats.Stats) {
		return ""
	}
	return flowstats.QueueID(o.stats.Stats)
}

// startedEmpty reports that the flow asked for an existing queue and its producer created it.
func (o *observation) startedEmpty() bool {
	return o.queueID() != string(o.flow.UID) && o.loadedQueueID() == o.queueID() && o.stats.Stats.GetEpoch() == 1
}

// maxStrandedShown keeps the commands within the length limit of a condition's message.
const maxStrandedShown = 3

func (o *observation) hasStrandedJobs() conditions.Condition {
	const kind = v1alpha1.ConditionHasStrandedJobs
	if o.stats.Stats == nil {
		return o.unreported(kind)
	}
	var notes, commands []string
	for _, q := range o.stats.Stats.StrandedQueues {
		if q.Jobs+q.DeadLetters > 0 {
			notes = append(notes, fmt.Sprintf("another queue of this name holds %d unfinished jobs and %d dead letters", q.Jobs, q.DeadLetters))
			commands = append(commands, o.adoptCommand(q.QueueId))
		}
	}
	if len(notes) == 0 {
		return conditions.False(kind, v1alpha1.ReasonNoStrandedJobs, "")
	}
	if more := len(notes) - maxStrandedShown; more > 0 {
		notes = append(notes[:maxStrandedShown], fmt.Sprintf("%d more queues are not shown", more))
		commands = commands[:maxStrandedShown]
	}
	return conditions.TrueWith(kind, flowstate.Warning(v1alpha1.ReasonJobsStranded, join(notes...),
		"unless you have imported them already, switch to it with "+strings.Join(commands, ", or to the next with ")))
}

// foreignRemedy is for a producer that refuses the queue that it found.
func (o *observation) foreignRemedy() string {
	if !o.flow.Spec.Queue.HasVolume() {
		return "give this flow a queue of its own with " + o.adoptCommand(string(o.flow.UID))
	}
	id := o.claimQueueID()
	if stranded := o.stats.Stats.GetStrandedQueues(); len(stranded) > 0 {
		id = stranded[0].QueueId
	}
	if id != "" && id != o.queueID() {
		return "adopt the queue on the volume with " + o.adoptCommand(id)
	}
	return "restore the flow under its original namespace and name, or give it another volume"
}

// volumeIsForeign reports whether the volume is known to hold another queue than the flow's.
func (o *observation) volumeIsForeign() bool {
	id := o.claimQueueID()
	return id != "" && id != o.queueID() || o.queueIsForeign()
}

// queueIsForeign reports whether the producer has refused the queue that it found.
func (o *observation) queueIsForeign() bool {
	told, _ := o.lastTold(v1alpha1.ConditionQueueAvailable)
	return o.stats.Stats.GetQueueCode() == runtimeconfig.QueueForeign || told.Reason == v1alpha1.ReasonQueueForeign
}

func (o *observation) adoptCommand(id string) string {
	// The id comes from the store, and the command is pasted into a shell.
	if len(validation.IsValidLabelValue(id)) > 0 {
		id = shell.Quote(id)
	}
	return fmt.Sprintf("`kubectl annotate -n %s wpf %s --overwrite %s=%s`", o.flow.Namespace, o.flow.Name, v1alpha1.AnnotationQueueID, id)
}
