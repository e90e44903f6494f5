package v1alpha1_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/settings"
	"github.com/workpulling/workpulling/test/integration/apicases"
)

// admitter returns a function that patches the spec of base, then defaults and validates it.
func admitter(t *testing.T, base apicases.Base) func(spec string) (map[string]any, error) {
	t.Helper()
	validator := newValidator(t, "workpulling.dev_"+strings.ToLower(base.Kind())+"s.yaml")
	return func(spec string) (map[string]any, error) {
		object, err := base.With("spec: {" + spec + "}")
		if err != nil {
			return nil, err
		}
		return object.Object, validator.Admit(t.Context(), object.Object, nil).ToAggregate()
	}
}

func TestCRDDefaultsMatchGo(t *testing.T) {
	flow, pool := admitter(t, apicases.Flow), admitter(t, apicases.Pool)
	producer, worker := delivery.DefaultControllerConfig(), delivery.DefaultConsumerConfig()
	flowDefaults := map[string]any{
		"backlog.maxBytes":                       producer.BacklogBytes,
		"backlog.maxJobs":                        producer.BacklogJobs,
		"dispatch":                               producer.Dispatch,
		"liveness.deadlineSeconds":               producer.Deadline.Seconds(),
		"liveness.heartbeatSeconds":              producer.Heartbeat.Seconds(),
		"payload.maxBytes":                       producer.MaxPayloadBytes,
		"producer.retryIntervalMilliseconds":     producer.RetryInterval.Milliseconds(),
		"queue.operationTimeoutSeconds":          settings.DefaultOperationTimeout.Seconds(),
		"queue.retry.attempts":                   producer.QueueAttempts,
		"queue.retry.backoffMilliseconds":        producer.QueueBackoff.Milliseconds(),
		"redelivery.backoff.initialMilliseconds": producer.BackoffInitial.Milliseconds(),
		"redelivery.maxAttempts":                 producer.MaxAttempts,
		// Released as 1 min in the CRD and 5 min in Go. Changing either would change users' retries.
		"redelivery.backoff.maxMilliseconds": producer.BackoffMax.Milliseconds() / 5,
	}
	poolDefaults := map[string]any{
		"concurrency":                worker.Concurrency,
		"dedup.maxProducers":         worker.MaxProducers,
		"dedup.producerIdleSeconds":  worker.ProducerIdle.Seconds(),
		"flowControlWindow":          worker.Window,
		"resendIntervalMilliseconds": worker.ResendInterval.Milliseconds(),
		// Also released as 1 min in the CRD and 5 min in Go.
		"handler.http.timeoutSeconds": worker.HandlerTimeout.Seconds() / 5,
	}
	for _, c := range []struct {
		admit func(string) (map[string]any, error)
		spec  string
		want  map[string]any
	}{
		// An absent section takes the section's marker, and an empty one those of its fields.
		{flow, "", flowDefaults},
		{flow, "backlog: {}, liveness: {}, payload: {}, redelivery: {backoff: {}}", flowDefaults},
		{flow, "queue: {local: {}}", map[string]any{"queue.local.size": v1alpha1.DefaultVolumeSize}},
		{flow, "queue: {type: PostgreSQL, postgreSQL: {connectionSecretRef: {name: db}, caSecretRef: {name: ca}}}", map[string]any{
			"queue.postgreSQL.connectionSecretRef.key": settings.DefaultConnectionKey,
			"queue.postgreSQL.caSecretRef.key":         settings.DefaultCAKey,
		}},
		{pool, "", poolDefaults},
		{pool, "dedup: {}, handler: {http: {}}", poolDefaults},
		{pool, "", map[string]any{
			"dedup.maxProducers":        v1alpha1.DefaultMaxProducers,
			"dedup.producerIdleSeconds": v1alpha1.DefaultProducerIdleSeconds,
			"revisionHistoryLimit":      v1alpha1.DefaultRevisionHistoryLimit,
		}},
	} {
		object, err := c.admit(c.spec)
		if err != nil {
			t.Fatal(err)
		}
		for path, want := range c.want {
			got, _, _ := unstructured.NestedFieldNoCopy(object, strings.Split("spec."+path, ".")...)
			if diff := cmp.Diff(fmt.Sprint(want), fmt.Sprint(got)); diff != "" {
				t.Errorf("%s of {%s} (-Go +CRD):\n%s", path, c.spec, diff)
			}
		}
	}
}

// validateProducer returns the error of NewProducer, which validates before it opens the queue.
func validateProducer(options workpulling.ProducerOptions) error {
	errValid := errors.New("the options are valid")
	options.Queue = func(context.Context, string, time.Duration) (queue.WorkQueue, error) { return nil, errValid }
	if _, err := workpulling.NewProducer(options); !errors.Is(err, errValid) {
		return err
	}
	return nil
}

func validateWorker(options workpulling.WorkerOptions) error {
	options.Flows = []workpulling.Flow{{Address: "127.0.0.1:1"}} // never dialled, since the worker does not run
	options.Identity = workpulling.SharedSecret("unread", "worker")
	_, err := workpulling.NewWorker(func(context.Context, workpulling.Delivery) error { return nil }, options)
	return err
}

// Each row gives the same settings to the CRD and to the Go API. Go accepts all that the CRD does.
// Relations between fields that the Go API lacks are in apicases.
func TestFieldRelations(t *testing.T) {
	type (
		producer = workpulling.ProducerOptions
		worker   = workpulling.WorkerOptions
		keys     = workpulling.KeyOptions
		results  = workpulling.ResultOptions
	)
	admitFlow, admitPool := admitter(t, apicases.Flow), admitter(t, apicases.Pool)
	for _, c := range []struct {
		spec    string
		options any
		// crdError and goError are parts of the refusals, or empty for none.
		crdError, goError string
		// why explains a difference.
		why string
	}{
		{
			spec:    "liveness: {heartbeatSeconds: 5, deadlineSeconds: 20}",
			options: producer{Heartbeat: 5 * time.Second, Deadline: 20 * time.Second},
		},
		{
			spec:     "liveness: {heartbeatSeconds: 5, deadlineSeconds: 19}",
			options:  producer{Heartbeat: 5 * time.Second, Deadline: 19 * time.Second},
			crdError: "four times",
			why:      "any longer deadline works; the CRD adds a margin for lost heartbeats",
		},
		{
			spec:     "liveness: {heartbeatSeconds: 5, deadlineSeconds: 5}",
			options:  producer{Heartbeat: 5 * time.Second, Deadline: 5 * time.Second},
			crdError: "four times",
			goError:  "longer than Heartbeat",
		},
		{
			spec:     "liveness: {heartbeatSeconds: 60}",
			options:  producer{Heartbeat: time.Minute},
			crdError: "four times",
			why:      "Go derives the absent deadline; a CRD's default is a constant",
		},
		{
			spec:     "liveness: {heartbeatSeconds: 0.1}",
			options:  producer{Heartbeat: 100 * time.Millisecond},
			crdError: "integer",
			why:      "the CRD counts whole seconds",
		},
		{
			spec:    "redelivery: {backoff: {initialMilliseconds: 20, maxMilliseconds: 20}}",
			options: producer{BackoffInitial: 20 * time.Millisecond, BackoffMax: 20 * time.Millisecond},
		},
		{
			spec:     "redelivery: {backoff: {initialMilliseconds: 21, maxMilliseconds: 20}}",
			options:  producer{BackoffInitial: 21 * time.Millisecond, BackoffMax: 20 * time.Millisecond},
			crdError: "greater than maxMilliseconds",
			why:      "Go raises the maximum to the initial delay",
		},
		{
			spec:     "redelivery: {backoff: {maxMilliseconds: 20}}",
			options:  producer{BackoffMax: 20 * time.Millisecond},
			crdError: "greater than maxMilliseconds",
			why:      "Go lowers the absent initial delay to the maximum",
		},
		{
			spec:    "backlog: {maxBytes: 100}, payload: {maxBytes: 100}",
			options: producer{BacklogBytes: 100, MaxPayloadBytes: 100},
		},
		{
			spec:     "backlog: {maxBytes: 99}, payload: {maxBytes: 100}",
			options:  producer{BacklogBytes: 99, MaxPayloadBytes: 100},
			crdError: "at least payload.maxBytes",
			why:      "it works: a backlog below its bound admits a job of any size",
		},
		{
			spec:     "backlog: {maxJobs: 0, maxBytes: 1048576}",
			options:  producer{BacklogBytes: 1 << 20},
			crdError: "both be 0",
			why:      "zero selects the default in Go",
		},
		{
			spec:    "keys: {ordering: Strict, maxConcurrency: 1}",
			options: producer{Keys: keys{StrictOrder: true, MaxConcurrency: 1}},
		},
		{
			spec:     "keys: {ordering: Strict, maxConcurrency: 2}",
			options:  producer{Keys: keys{StrictOrder: true, MaxConcurrency: 2}},
			crdError: "one job of a key",
			goError:  "one job of a key",
		},
		{
			spec:    "keys: {maxConcurrency: 2, deadLetterPolicy: Skip}",
			options: producer{Keys: keys{MaxConcurrency: 2, SkipDeadLetters: true}},
		},
		{
			spec:    "results: {maxBytes: 2048, maxResultBytes: 1536}",
			options: producer{Results: results{Retention: 24 * time.Hour, MaxBytes: 2048, MaxResultBytes: 1536}},
		},
		{
			spec:     "results: {maxBytes: 2048, maxResultBytes: 1537}",
			options:  producer{Results: results{Retention: 24 * time.Hour, MaxBytes: 2048, MaxResultBytes: 1537}},
			crdError: "plus 512",
			goError:  "512 below",
		},
		{
			spec:    "results: {maxBytes: 2048}",
			options: producer{Results: results{Retention: 24 * time.Hour, MaxBytes: 2048}},
		},
		{
			spec:     "results: {maxBytes: 513}",
			options:  producer{Results: results{Retention: 24 * time.Hour, MaxBytes: 513}},
			crdError: "1024",
			why:      "one byte fits; the CRD's minimum is a round number",
		},
		{
			spec:     "results: {maxBytes: 512}",
			options:  producer{Results: results{Retention: 24 * time.Hour, MaxBytes: 512}},
			crdError: "1024",
			goError:  "512 below",
		},
		{
			spec:     "results: {maxResultBytes: 8388609}",
			options:  producer{Results: results{Retention: 24 * time.Hour, MaxResultBytes: 8388609}},
			crdError: "8388608",
			goError:  "8 MiB",
		},
		{
			spec:     "results: {retentionSeconds: 0, maxBytes: 2048}",
			options:  producer{Results: results{MaxBytes: 2048}},
			crdError: "retentionSeconds",
			goError:  "positive Retention",
		},
		{
			spec:    "concurrency: 8, flowControlWindow: 8",
			options: worker{Concurrency: 8, Window: 8},
		},
		{
			spec:    "concurrency: 9, flowControlWindow: 8",
			options: worker{Concurrency: 9, Window: 8},
		},
		{
			spec:    "concurrency: 51",
			options: worker{Concurrency: 51},
		},
	} {
		t.Run(c.spec, func(t *testing.T) {
			var crdErr, goErr error
			switch options := c.options.(type) {
			case producer:
				_, crdErr = admitFlow(c.spec)
				goErr = validateProducer(options)
			case worker:
				_, crdErr = admitPool(c.spec)
				goErr = validateWorker(options)
			}
			checkRefusal(t, "the CRD", crdErr, c.crdError)
			checkRefusal(t, "Go", goErr, c.goError)
			if differ := (crdErr == nil) != (goErr == nil); differ != (c.why != "") {
				t.Error("a row must have a reason exactly if the CRD and Go differ")
			}
		})
	}
}

func checkRefusal(t *testing.T, who string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%s returns %v, want %q", who, err, want)
	}
}
