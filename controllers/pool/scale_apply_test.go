package pool

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	autoscalingv1 "k8s.io/api/autoscaling/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/metrics"
)

// scaler is a scale subresource that answers with err.
type scaler struct {
	client.SubResourceClient
	err   error
	wrote []autoscalingv1.Scale
}

// scaling is an API server that has nothing else.
type scaling struct {
	client.Client
	scaler scaler
}

func (s *scaling) SubResource(name string) client.SubResourceClient {
	if name != "scale" {
		return nil
	}
	return &s.scaler
}

func (s *scaler) Update(_ context.Context, _ client.Object, options ...client.SubResourceUpdateOption) error {
	applied := (&client.SubResourceUpdateOptions{}).ApplyOptions(options)
	if scale, ok := applied.SubResourceBody.(*autoscalingv1.Scale); ok {
		s.wrote = append(s.wrote, *scale)
	}
	return s.err
}

func TestMove(t *testing.T) {
	conflict := apierrors.NewConflict(schema.GroupResource{Resource: "workerpools"}, "packers", errors.New("changed"))
	cases := map[string]struct {
		plan  scalePlan
		err   error
		to    int32
		taken bool
		again time.Duration
		// event is its reason, condition that of ScalingActive; empty for none.
		event, condition string
		// stale says that the step was taken before on the version that is read.
		stale bool
	}{
		"nothing to do":                          {},
		"the cache has not seen the step before": {plan: scalePlan{Action: sleep}, taken: true, again: conflictRetry, stale: true},
		"it wakes":                               {plan: scalePlan{Action: wake, To: 1, Why: "jobs wait"}, to: 1, taken: true, event: "Woken"},
		"it resizes":                             {plan: scalePlan{Action: resize, To: 4}, to: 4, taken: true, event: "Scaled Set replicas to 4"},
		"it sleeps":                              {plan: scalePlan{Action: sleep, Why: "it is idle"}, to: 0, taken: true, event: "PutToSleep"},
		"somebody else was faster":               {plan: scalePlan{Action: sleep}, err: conflict, taken: true, again: conflictRetry},
		"the pool is gone":                       {plan: scalePlan{Action: wake, To: 1}, err: apierrors.NewNotFound(schema.GroupResource{}, "packers"), to: 1, taken: true, again: conflictRetry},
		"the operator may not":                   {plan: scalePlan{Action: wake, To: 1}, err: forbidden, to: 1, again: pollInterval, condition: v1alpha1.ReasonScaleFailed},
		"the API server is not there":            {plan: scalePlan{Action: sleep}, err: context.DeadlineExceeded, again: pollInterval, condition: v1alpha1.ReasonScaleFailed},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			api, recorder := &scaling{scaler: scaler{err: tc.err}}, events.NewFakeRecorder(10)
			r := &Reconciler{Client: api, Recorder: recorder, Metrics: metrics.NewOperator(prometheus.NewRegistry(), nil)}
			o := observed(snapshotOf(1, make1("a")))
			o.pool.ResourceVersion, o.scale = "7", tc.plan
			known := &poolState{}
			if tc.stale {
				known.scale.scaledVersion = "7"
			}
			again, taken := r.applyScale(t.Context(), o, known)
			if o.scale.RequeueAfter > 0 {
				again = o.scale.RequeueAfter
			}
			if again != tc.again || taken != tc.taken || o.scale.Condition.Reason != tc.condition {
				t.Errorf("taken %v, again in %s, says %q; want %v, %s, %q", taken, again, o.scale.Condition.Reason, tc.taken, tc.again, tc.condition)
			}
			if none := tc.plan.Action == stay || tc.stale; none && len(api.scaler.wrote) > 0 {
				t.Errorf("it wrote %+v", api.scaler.wrote)
			} else if !none && (len(api.scaler.wrote) != 1 || api.scaler.wrote[0].Spec.Replicas != tc.to || api.scaler.wrote[0].ResourceVersion != "7") {
				t.Errorf("it wrote %+v, want %d under version 7", api.scaler.wrote, tc.to)
			}
			if tc.taken {
				writes := len(api.scaler.wrote)
				if r.applyScale(t.Context(), o, known); len(api.scaler.wrote) != writes {
					t.Error("it wrote again under a version that it knows to be outdated")
				}
			}
			said := ""
			if len(recorder.Events) > 0 {
				said = <-recorder.Events
			}
			if !strings.Contains(said, tc.event) || (said == "") != (tc.event == "") || len(recorder.Events) > 0 {
				t.Errorf("the Events are %q and %d more, want %q", said, len(recorder.Events), tc.event)
			}
		})
	}
}
