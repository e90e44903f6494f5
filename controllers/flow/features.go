package flow

import (
	"fmt"
	"slices"
	"strings"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// unsupportedRuntime describes a runtime below protocol.MinLevel.
const unsupportedRuntime = "a runtime before 0.8, which this operator does not support"

// leveledField is a field of a spec that a runtime below some protocol.Level ignores.
type leveledField struct {
	name  string
	level int32
	// needsWorkers is set if the bound workers must have the level too.
	needsWorkers bool
	used         func(*observation) bool
}

// leveledFields has a row for each field that a supported release ignores, if that could lose a job or
// give a wrong result.
var leveledFields []leveledField

// featureConditions returns the conditions that the spec calls for, and the types of the others.
func (o *observation) featureConditions() (present []conditions.Condition, absent []string) {
	add := func(needed bool, c conditions.Condition) {
		if needed {
			present = append(present, c)
		} else {
			absent = append(absent, c.Type)
		}
	}
	spec := &o.flow.Spec
	present = append(present, o.featuresSupported())
	add(spec.Keys != nil && spec.Keys.Ordering == v1alpha1.OrderingStrict, o.hasBlockedKeys())
	add(spec.Callback.URL != "", o.callbackFailing())
	return present, absent
}

func (o *observation) featuresSupported() conditions.Condition {
	const kind = v1alpha1.ConditionFeaturesSupported
	s := o.stats.Stats
	if s.GetLevel() < protocol.MinLevel {
		if !flowstats.Loaded(s) {
			return o.unreported(kind)
		}
		return conditions.FalseBecause(kind, flowstate.New(v1alpha1.ReasonProducerOutdated, "the producer runs "+unsupportedRuntime, o.producerUpdate()))
	}
	if fields := o.ignoredAt(s.Level, leveledFields); fields != "" {
		return conditions.FalseBecause(kind, flowstate.New(v1alpha1.ReasonProducerOutdated,
			"the producer runs an older runtime that ignores "+fields, o.producerUpdate()))
	}
	for _, standby := range o.stats.Standbys {
		if standby.Level < protocol.MinLevel {
			return conditions.FalseBecause(kind, flowstate.Warning(v1alpha1.ReasonStandbyOutdated,
				"standby "+standby.PodName+" runs "+unsupportedRuntime, o.producerUpdate()))
		}
		if fields := o.ignoredAt(standby.Level, leveledFields); fields != "" {
			return conditions.FalseBecause(kind, flowstate.Warning(v1alpha1.ReasonStandbyOutdated, fmt.Sprintf(
				"standby %s runs an older runtime that would ignore %s after a takeover", standby.PodName, fields), o.producerUpdate()))
		}
	}
	ofWorkers := slices.DeleteFunc(slices.Clone(leveledFields), func(f leveledField) bool { return !f.needsWorkers })
	var pools []string
	var fields string
	for _, w := range s.Workers {
		if ignored := o.ignoredAt(w.Level, ofWorkers); ignored != "" {
			pools = append(pools, w.Pool)
			fields = ignored
		}
	}
	if len(pools) > 0 {
		return conditions.FalseBecause(kind, flowstate.Warning(v1alpha1.ReasonWorkersOutdated, "workers run an older runtime that ignores "+fields,
			"to replace them, run: "+conditions.UpdateCommand(o.flow.Namespace, "wpool", slices.Compact(slices.Sorted(slices.Values(pools)))...)))
	}
	return conditions.True(kind, v1alpha1.ReasonFeaturesSupported, "")
}

// ignoredAt names those of the fields that are in use and need a higher level. Empty means none.
func (o *observation) ignoredAt(level int32, fields []leveledField) string {
	var names []string
	for _, f := range fields {
		if level < f.level && f.used(o) {
			names = append(names, f.name)
		}
	}
	return strings.Join(names, ", ")
}

// producerUpdate says how the producer pods get the operator's current runtime.
func (o *observation) producerUpdate() string {
	switch {
	case o.flow.Spec.Runtime.UpdatePolicy == v1alpha1.UpdateRolling:
		return "its pod is replaced as soon as the operator has a newer runtime image"
	case o.flow.Spec.Queue.Type == v1alpha1.QueueMemory:
		return "to replace its pod, which loses the jobs in its Memory queue, run: " + conditions.UpdateCommand(o.flow.Namespace, "wpf", o.flow.Name)
	}
	return "to replace its pod, run: " + conditions.UpdateCommand(o.flow.Namespace, "wpf", o.flow.Name)
}

func (o *observation) hasBlockedKeys() conditions.Condition {
	const kind = v1alpha1.ConditionHasBlockedKeys
	switch blocked := o.state().BlockedKeys(o.stats.Stats); {
	case !flowstats.Loaded(o.stats.Stats):
		return o.unreported(kind)
	case blocked.Found():
		return conditions.TrueWith(kind, blocked)
	}
	return conditions.False(kind, v1alpha1.ReasonNoBlockedKeys, "")
}

func (o *observation) callbackFailing() conditions.Condition {
	const kind = v1alpha1.ConditionCallbackFailing
	switch s := o.stats.Stats; {
	case !flowstats.Loaded(s):
		return o.unreported(kind)
	case s.CallbackMessage != "":
		return conditions.TrueWith(kind, flowstate.Callback(s))
	}
	return conditions.False(kind, v1alpha1.ReasonNoCallbackFailure, "")
}
