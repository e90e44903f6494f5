package endpoint_test

import (
	"testing"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestStatsNameATroubledKey(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f, _ := controlledFlow(t, 0, func(o *endpoint.ProducerOptions) { o.Config.KeyMaxJobs = 1 })
		job := jobNamed("1")
		job.Headers[protocol.HeaderKey] = "tenant"
		answers := f.producer.SubmitBatch(t.Context(), []endpoint.Submission{{Job: job, Digest: endpoint.Digest(job)}})
		failsWith(t, "submitting", answers[0].Err, nil)
		answers[0].Receipt.Acknowledge()
		stats, err := f.producer.Stats(t.Context())
		gives(t, "keys", delivery.TroubledKeys{Full: "tenant"})(stats.TroubledKeys, err)
	})
}
