package flow

import (
	"fmt"
	"slices"
	"strings"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/controllers/internal/features"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// features returns those in use that the producer's report can confirm.
func (o *observation) features() []features.Feature {
	return slices.DeleteFunc(features.Used(&o.flow.Spec, o.pools...), features.Feature.PoolOnly)
}

// featureConditions returns the conditions that the spec calls for, and the types of the others.
// A flow that uses no such feature keeps the conditions that it had in the first release.
func (o *observation) featureConditions() (present []conditions.Condition, absent []string) {
	add := func(needed bool, c conditions.Condition) {
		if needed {
			present = append(present, c)
		} else {
			absent = append(absent, c.Type)
		}
	}
	spec := &o.flow.Spec
	add(len(o.features()) > 0, o.featuresSupported())
	add(spec.Keys != nil && spec.Keys.Ordering == v1alpha1.OrderingStrict, o.hasBlockedKeys())
	add(spec.Callback.URL != "", o.callbackFailing())
	return present, absent
}

func (o *observation) featuresSupported() conditions.Condition {
	const kind = v1alpha1.ConditionFeaturesSupported
	used, s := o.features(), o.stats.Stats
	switch {
	case len(used) == 0:
		return conditions.True(kind, v1alpha1.ReasonFeaturesSupported, "")
	case !flowstats.Loaded(s): // the capabilities include the queue's, which a load tells
		return o.unreported(kind)
	}
	announced := protocol.CapabilitiesOf(s.Capabilities)
	queueLacks := ignored(used, func(f features.Feature) bool { return announced.Has(f.Queue) })
	switch fields := ignoredByProducer(used, s); {
	case queueLacks != "" && s.Jobs != nil: // the runtime is not that of the first release
		return conditions.FalseBecause(kind, flowstate.New(v1alpha1.ReasonQueueOutdated,
			"the queue does not support "+queueLacks+", because its tables could not be extended",
			fmt.Sprintf("remove the cause that the producer's log gives, then run `kubectl delete pod -n %s %s`", o.flow.Namespace, s.PodName)))
	case fields != "":
		return conditions.FalseBecause(kind, flowstate.New(v1alpha1.ReasonProducerOutdated,
			"the producer runs an older runtime that ignores "+fields, o.producerUpdate()))
	}
	for _, standby := range o.stats.Standbys {
		if fields := ignoredByProducer(used, standby); fields != "" {
			return conditions.FalseBecause(kind, flowstate.Warning(v1alpha1.ReasonStandbyOutdated, fmt.Sprintf(
				"standby %s runs an older runtime that would ignore %s after a takeover", standby.PodName, fields), o.producerUpdate()))
		}
	}
	var pools []string
	var fields string
	for _, w := range s.Workers {
		has := protocol.CapabilitiesOf(w.Capabilities)
		if missing := ignored(used, func(f features.Feature) bool { return has.Has(f.Workers) }); missing != "" {
			pools, fields = append(pools, w.Pool), missing
		}
	}
	if len(pools) > 0 {
		return conditions.FalseBecause(kind, flowstate.Warning(v1alpha1.ReasonWorkersOutdated, "workers run an older runtime that ignores "+fields,
			"to replace them, run: "+conditions.UpdateCommand(o.flow.Namespace, "wpool", slices.Compact(slices.Sorted(slices.Values(pools)))...)))
	}
	return conditions.True(kind, v1alpha1.ReasonFeaturesSupported, "")
}

func ignoredByProducer(used []features.Feature, s *protocolv1.FlowStats) string {
	return ignored(used, func(f features.Feature) bool { return f.SupportedBy(s) })
}

// ignored names the fields that are not supported. Empty means none.
func ignored(used []features.Feature, supported func(features.Feature) bool) string {
	var fields []string
	for _, f := range used {
		if !supported(f) {
			fields = append(fields, f.Field)
		}
	}
	return strings.Join(fields, ", ")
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
