package externalmetrics

import (
	"context"
	"errors"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
	"k8s.io/metrics/pkg/apis/external_metrics"
	"k8s.io/utils/clock"
	"sigs.k8s.io/custom-metrics-apiserver/pkg/provider"

	"github.com/workpulling/workpulling/internal/scaling/autoscale"
)

// Prefix is before the name of each number in the API.
const Prefix = "workpulling_"

// offered are the numbers, in the order in which they are listed.
var offered = []autoscale.Metric{autoscale.Backlog, autoscale.InFlight, autoscale.OldestAge, autoscale.Desired}

// Provider answers from a Source.
type Provider struct {
	Source autoscale.Source
	Clock  clock.PassiveClock
}

// ListAllExternalMetrics names the numbers.
func (p *Provider) ListAllExternalMetrics() []provider.ExternalMetricInfo {
	var infos []provider.ExternalMetricInfo
	for _, metric := range offered {
		infos = append(infos, provider.ExternalMetricInfo{Metric: Prefix + string(metric)})
	}
	return infos
}

// GetExternalMetric returns one number. The error is a bad request where the selector does not name one flow or pool, NotFound where there is
// no such metric, and ServiceUnavailable, with the reason, where the number is not known.
func (p *Provider) GetExternalMetric(_ context.Context, namespace string, selector labels.Selector, info provider.ExternalMetricInfo) (
	*external_metrics.ExternalMetricValueList, error,
) {
	at := slices.IndexFunc(offered, func(m autoscale.Metric) bool { return Prefix+string(m) == info.Metric })
	if at < 0 {
		return nil, provider.NewMetricNotFoundError(external_metrics.Resource("metrics"), info.Metric)
	}
	subject, err := subjectOf(namespace, selector)
	if err != nil {
		return nil, apierrors.NewBadRequest(err.Error())
	}
	if subject.Kind == autoscale.Flow && offered[at] == autoscale.Desired {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("%s is a number of a pool; a flow has none: select pool=<name>", info.Metric))
	}
	value, err := p.Source.Value(subject, offered[at])
	if unknown := (*autoscale.UnknownError)(nil); errors.As(err, &unknown) {
		return nil, apierrors.NewServiceUnavailable(unknown.Error())
	}
	if err != nil {
		return nil, apierrors.NewInternalError(fmt.Errorf("reading %s of %s: %w", info.Metric, subject, err))
	}
	return &external_metrics.ExternalMetricValueList{Items: []external_metrics.ExternalMetricValue{{
		MetricName: info.Metric, MetricLabels: map[string]string{string(subject.Kind): subject.Name},
		Timestamp: metav1.NewTime(p.Clock.Now()), Value: *resource.NewQuantity(value, resource.DecimalSI),
	}}}, nil
}

// subjectOf reads a selector, which has to be flow=<name> or pool=<name> and nothing else.
func subjectOf(namespace string, selector labels.Selector) (autoscale.Subject, error) {
	wrong := fmt.Errorf("the selector %q does not name one flow or one pool: it has to be flow=<name> or pool=<name>, and no more", selector)
	if namespace == "" {
		return autoscale.Subject{}, errors.New("flows and pools are in a namespace, and none is named")
	}
	requirements, selectable := selector.Requirements()
	if !selectable || len(requirements) != 1 {
		return autoscale.Subject{}, wrong
	}
	only := requirements[0]
	kind := autoscale.Kind(only.Key())
	names := only.Values().UnsortedList()
	equal := []selection.Operator{selection.Equals, selection.DoubleEquals, selection.In}
	if kind != autoscale.Flow && kind != autoscale.Pool || !slices.Contains(equal, only.Operator()) || len(names) != 1 || names[0] == "" {
		return autoscale.Subject{}, wrong
	}
	return autoscale.Subject{Kind: kind, Namespace: namespace, Name: names[0]}, nil
}
