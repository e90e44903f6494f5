package producer_test

import (
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

func TestTheReportNamesTheSizesThatMemoryLowers(t *testing.T) {
	const (
		allowed = 4 << 20
		lowers  = "the producer's memory limit lowers "
		remedy  = " to 4194304 bytes; raise spec.runtime.resources.limits.memory, with spec.runtime.updatePolicy Rolling to apply it at once"
	)
	p := newPod(t)
	p.options.MemoryLimit = 12<<20 + 12*allowed
	p.document.ResultRetentionSec, p.document.ResultsMaxBytes = 60, 1<<30
	p.start()
	for _, step := range []struct {
		payload, result int64
		want            string
	}{
		{allowed + 1, allowed, lowers + "spec.payload.maxBytes" + remedy},
		{allowed, allowed + 1, lowers + "spec.results.maxResultBytes" + remedy},
		{allowed, allowed, ""},
	} {
		p.configure(func(d *runtimeconfig.Producer) { d.PayloadMaxBytes, d.MaxResultBytes = step.payload, step.result })
		p.until("the report says: "+step.want, func() bool {
			s := p.operator.stats()
			return s.GetQueueAvailable() && s.GetQueueMessage() == step.want
		})
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+p.options.IntakeAddress+"/v1/flows/orders/status", http.NoBody)
		request.Header.Set("Authorization", "Bearer user:alice")
		code, body := p.answer(request)
		var live struct{ LoweredLimits []string }
		if err := json.Unmarshal([]byte(body), &live); err != nil || code != http.StatusOK || strings.Join(live.LoweredLimits, "; ") != step.want {
			t.Errorf("the status is %d %s, want the lowered limit %q", code, body, step.want)
		}
	}
}

func TestTheReportNamesMemoryAsTheCauseOfAFullQueue(t *testing.T) {
	p := newPod(t)
	p.options.MemoryLimit = 100 // which every process is above
	p.start()
	submitted := 0
	p.until("a job is refused", func() bool {
		submitted++
		status, _ := p.submit(strconv.Itoa(submitted), "")
		return status == http.StatusServiceUnavailable
	})
	p.until("the report has the code", func() bool { return p.operator.stats().GetQueueCode() == runtimeconfig.QueueNoMemory })
}
