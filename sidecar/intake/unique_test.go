package intake_test

import (
	"testing"
	"time"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/runtime/transport"
)

func TestUniqueOverHTTP(t *testing.T) {
	const (
		unique = "POST jobs Workpulling-Unique:true "
		waits  = unique + "Workpulling-Delay:1h Idempotency-Key:"
		event  = unique + "Workpulling-Delay:1h Ce-Specversion:1.0 Ce-Type:index Ce-Source:shop Ce-Id:"
		named  = "POST jobs Workpulling-Unique:name=caf%C3%A9 Workpulling-Delay:1h Idempotency-Key:"
		trace  = " Traceparent:00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	)
	play(t, newJobWorld(t, nil).server.Config.Handler, []step{
		{"admin", "GET capabilities", 200, `"unique"`},
		{"admin", waits + "a x", 201, `"id":"|admin|a"`},
		{"admin", waits + "a x", 200, `"id":"|admin|a"`},
		{"admin", waits + "b" + trace + " x", 200, `"id":"|admin|a"`},
		{"admin", "GET jobs/b", 404, ""},
		{"admin", event + "1 Ce-Time:2026-01-01T00:00:00Z x", 201, `"id":"shop|1"`},
		{"admin", event + "2 Ce-Time:2026-01-02T00:00:00Z x", 200, `"id":"shop|1"`},

		{"admin", waits + "payload y", 201, ""},
		{"admin", waits + "type Workpulling-Type:other x", 201, ""},
		{"admin", waits + "key Workpulling-Key:k x", 201, ""},
		{"admin", event + "3 Ce-Subject:other x", 201, ""},
		{"admin", waits + "priority Workpulling-Priority:high x", 200, `"id":"|admin|a"`},
		{"admin", unique + "Workpulling-Delay:2h Idempotency-Key:delay x", 200, `"id":"|admin|a"`},
		{"admin", named + "n1 draft", 201, ""},
		{"admin", named + "n2 final", 200, `"id":"|admin|n1"`},
		{"admin", named + "n1 draft", 200, `"id":"|admin|n1"`},
		{"admin", "GET jobs/n1/payload", 200, "final"},
		{"admin", later + "ordinary x", 201, ""},

		{"admin", "DELETE jobs/a", 200, ""},
		{"admin", waits + "c x", 201, ""},
		{"admin", replace + "c Workpulling-Delay:1h other", 201, ""},
		{"admin", waits + "d x", 201, ""},
		{"admin", waits + "e x", 200, `"id":"|admin|d"`},

		{"admin", "POST jobs Workpulling-Unique:yes Idempotency-Key:f x", 400, "true, false, or name="},
		{"admin", "POST jobs Workpulling-Unique:name= Idempotency-Key:f x", 400, "the name"},
		{"admin", unique + "x", 400, "needs an id"},
		{"admin", waits + "f Workpulling-Replace:true x", 400, "excludes"},
		{"admin", waits + "f Workpulling-Compare:true x", 400, "excludes"},
		{"admin", waits + "f Workpulling-Batch:b x", 400, "excludes"},
		{"admin", waits + "f Workpulling-Expires:2h x", 400, "not the option workpulling-expires"},
		{"admin", unique + "Idempotency-Key:f Workpulling-Not-Before:2026-01-01T00:00:00Z x", 400, "not the option workpulling-not-before"},
		{"admin", unique + "Content-Type:application/x-ndjson {}", 400, "one request for each job"},
		{"admin", unique + "Content-Type:application/cloudevents-batch+json []", 400, "one request for each job"},
		{"admin", "GET jobs/f", 404, ""},
	}...)
}

func TestGoClientMergesUniqueJobs(t *testing.T) {
	g, a := NewWithT(t), newAPIs(t, true)
	a.grants.verbs.Store(&[]string{transport.VerbCreate})
	job := workpulling.Job{Payload: []byte("7"), Options: workpulling.JobOptions{Unique: true, Delay: time.Hour}}
	for _, id := range []string{"first", "second"} {
		job.ID = id
		throughStandby, err := a.root.Submit(t.Context(), job)
		g.Expect(err).NotTo(HaveOccurred())
		g.Expect(throughStandby.ID).To(Equal("first"))
		isNew := throughStandby.Verdict == workpulling.Stored
		g.Expect(isNew).To(Equal(id == "first"))
	}
}
