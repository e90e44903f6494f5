package kedascaler

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/workpulling/workpulling/internal/scaling/autoscale"
)

// Keys of a trigger's metadata.
const (
	keyFlow       = "flow"
	keyPool       = "pool"
	keyMetric     = "metric"
	keyTarget     = "targetValue"
	keyActivation = "activationValue"
)

// kedasOwn are the keys by which KEDA reaches an external scaler; it passes them on.
var kedasOwn = []string{"scalerAddress", "enableTLS", "unsafeSsl", "tlsCertFile"}

// leastTarget is the least that a HorizontalPodAutoscaler can count in.
const leastTarget = 0.001

// metrics are those of each kind, its default first.
var metrics = map[autoscale.Kind][]autoscale.Metric{
	autoscale.Flow: {autoscale.Backlog, autoscale.InFlight, autoscale.OldestAge},
	autoscale.Pool: {autoscale.Desired, autoscale.Backlog, autoscale.InFlight, autoscale.OldestAge},
}

// trigger is what a trigger asks for.
type trigger struct {
	subject autoscale.Subject
	metric  autoscale.Metric
	// target is how much of the metric is for each replica.
	target float64
	// activation is how many jobs may wait before the first replica is wanted.
	activation float64
}

// name is that of the metric in a HorizontalPodAutoscaler, where it is a part of a URL.
func (t trigger) name() string {
	return strings.ReplaceAll(fmt.Sprintf("workpulling-%s-%s-%s", t.subject.Kind, t.subject.Name, t.metric), ".", "-")
}

// wrongKey says what is wrong with one key of the metadata.
type wrongKey struct{ key, why string }

func (e *wrongKey) Error() string { return fmt.Sprintf("metadata key %q: %s", e.key, e.why) }

// parse reads the metadata of a trigger. Its errors are *wrongKey.
func parse(namespace string, metadata map[string]string) (t trigger, err error) {
	for key := range metadata {
		if !slices.Contains([]string{keyFlow, keyPool, keyMetric, keyTarget, keyActivation}, key) && !slices.Contains(kedasOwn, key) {
			return trigger{}, &wrongKey{key, fmt.Sprintf("not known; there are %s, %s, %s, %s and %s", keyFlow, keyPool, keyMetric, keyTarget, keyActivation)}
		}
	}
	if t.subject, err = subjectOf(namespace, metadata); err != nil {
		return trigger{}, err
	}
	offered := metrics[t.subject.Kind]
	t.metric = offered[0]
	if text, given := metadata[keyMetric]; given {
		t.metric = autoscale.Metric(text)
	}
	if !slices.Contains(offered, t.metric) {
		return trigger{}, &wrongKey{keyMetric, fmt.Sprintf("%q is no metric of a %s; there are %v", t.metric, t.subject.Kind, offered)}
	}
	if t.target, err = number(metadata, keyTarget, 1); err != nil {
		return trigger{}, err
	}
	if t.target < leastTarget {
		return trigger{}, &wrongKey{keyTarget, fmt.Sprintf("%q is less than %g", metadata[keyTarget], leastTarget)}
	}
	if t.activation, err = number(metadata, keyActivation, 0); err != nil {
		return trigger{}, err
	}
	return t, nil
}

// subjectOf is the flow or the pool that the metadata name.
func subjectOf(namespace string, metadata map[string]string) (autoscale.Subject, error) {
	flow, isFlow := metadata[keyFlow]
	pool, isPool := metadata[keyPool]
	subject, key := autoscale.Subject{Kind: autoscale.Pool, Namespace: namespace, Name: pool}, keyPool
	switch {
	case isFlow && isPool:
		return autoscale.Subject{}, &wrongKey{keyFlow, fmt.Sprintf("set besides %q; a trigger is about one of them", keyPool)}
	case !isFlow && !isPool:
		return autoscale.Subject{}, &wrongKey{keyPool, fmt.Sprintf("required, or else %q", keyFlow)}
	case isFlow:
		subject.Kind, subject.Name, key = autoscale.Flow, flow, keyFlow
	}
	if problems := validation.IsDNS1123Subdomain(subject.Name); len(problems) > 0 {
		return autoscale.Subject{}, &wrongKey{key, fmt.Sprintf("%q is no name of a %s", subject.Name, subject.Kind)}
	}
	return subject, nil
}

// number reads a number of at least 0.
func number(metadata map[string]string, key string, otherwise float64) (float64, error) {
	text, given := metadata[key]
	if !given {
		return otherwise, nil
	}
	value, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(value) || value < 0 || value > math.MaxInt32 {
		return 0, &wrongKey{key, fmt.Sprintf("%q is no number from 0 to %d", text, math.MaxInt32)}
	}
	return value, nil
}
