package producer_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
)

// onDurableQueues runs a test with a pod of each durable queue type. The pod is not started.
func onDurableQueues(t *testing.T, test func(*testing.T, *pod)) {
	t.Run("Local", func(t *testing.T) { test(t, newPod(t)) })
	t.Run("PostgreSQL", func(t *testing.T) {
		server, c := postgrestest.Start(t), newReplicas(t, 1)
		c.connectAll(server.URL(server.Database(t)))
		test(t, c.members[0])
	})
}

func TestOnlyARestoredFlowAdoptsItsQueue(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	onDurableQueues(t, func(t *testing.T, p *pod) {
		p.start()
		p.store("a", "b")
		must(t, p.stop())
		id := p.document.FlowUID

		p.document.Namespace, p.document.FlowUID, p.document.QueueID = "staging", "copied", id
		p.launch()
		p.until("the copy is refused", func() bool { return p.operator.stats().GetQueueCode() == runtimeconfig.QueueForeign })
		if text := p.operator.stats().GetQueueMessage(); !strings.Contains(text, "shop/orders") || !strings.Contains(text, v1alpha1.AnnotationQueueID) {
			t.Errorf("the message lacks the owner or the remedy: %s", text)
		}
		must(t, p.stop())

		p.document.Namespace, p.document.FlowUID, p.document.QueueID = "shop", "restored", ""
		p.launch()
		p.until("the jobs are reported as stranded", func() bool {
			found := p.operator.stats().GetStrandedQueues()
			return len(found) == 1 && found[0].GetQueueId() == id && found[0].GetJobs() == 2
		})
		p.configure(func(d *runtimeconfig.Producer) { d.QueueID = id })
		p.awaitBacklog(2)
		if s := p.operator.stats(); s.GetQueueId() != id || s.GetEpoch() != 2 || len(s.GetStrandedQueues()) > 0 {
			t.Errorf("after the adoption: %v", s)
		}
	})
}

func TestLargestPayloadRuns(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	t.Parallel()
	onDurableQueues(t, func(t *testing.T, p *pod) {
		p.document.PayloadMaxBytes = protocol.MaxPayloadBytes
		p.start()
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+p.options.IntakeAddress+"/v1/flows/orders/jobs",
			strings.NewReader(strings.Repeat("x", protocol.MaxPayloadBytes)))
		must(t, err)
		request.Header.Set("Idempotency-Key", "large")
		request.Header.Set("Authorization", "Bearer user:alice")
		if status, body := p.answer(request); status != http.StatusCreated {
			t.Fatalf("%d %s", status, body)
		}
		p.work()
		p.until("the job ran and the format is reported", func() bool {
			s := p.operator.stats()
			return s.GetConfirmedTotal() == 1 && s.GetQueueFormat() == 7
		})
	})
}
