//go:build compat

package compat

import (
	"crypto/rand"
	"encoding/json"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/queue"
)

// submitFile submits a job to the batch "scans", and reports whether it was stored. The name of its
// file is the end of its id.
func (r *run) submitFile() bool {
	request, err := http.NewRequestWithContext(r.t.Context(), http.MethodPost, flowURL+"jobs", strings.NewReader("scan"))
	if err != nil {
		return false
	}
	name := rand.Text() + ".pdf"
	request.Header = http.Header{
		"Ce-Specversion": {"1.0"}, "Ce-Type": {"scan"}, "Ce-Source": {"/shop"}, "Ce-Id": {name},
		"Ce-Workpullingfile": {name}, "Workpulling-Batch": {"scans"},
	}
	response, err := r.client.Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusCreated
}

// killAmidSubmissions kills the run while several submitters are at work.
func (r *run) killAmidSubmissions() {
	r.call(http.MethodGet, "batches", nil, "") // waits for the start
	var stored atomic.Int32
	var submitters sync.WaitGroup
	defer submitters.Wait()
	defer r.stop(os.Kill)
	for range 16 {
		submitters.Go(func() {
			for r.submitFile() {
				stored.Add(1)
			}
		})
	}
	testkit.Eventually(r.t, "some jobs are stored", func() bool { return stored.Load() >= 20 })
}

// leaveIntents returns an installation with a stored job that only an intent ties to its batch, and
// the number of all its jobs. Whether a kill leaves such a job is a matter of chance.
func leaveIntents(t *testing.T, h handover) (installation, int) {
	for range 50 {
		flow := install(t, h.kind)
		flow.spec = "results: {retentionSeconds: 3600}"
		flow.start(t, h.writer, 0).killAmidSubmissions()
		stored := contentsOf(t, flow.export(t, h.writer))
		members := slices.DeleteFunc(stored.Metadata, func(m queue.Metadata) bool { return !strings.HasPrefix(m.Key, "j/") })
		if len(members) < len(stored.Records) {
			return flow, len(stored.Records)
		}
	}
	t.Fatal("no kill fell between storing a job and adding it to its batch")
	return installation{}, 0
}

func TestIntentsAndFileNamesSurviveUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	if !released.hasTasksAndIntents() {
		t.Skip("this release has neither intents nor file names")
	}
	forEachHandover(t, func(t *testing.T, h handover) {
		g := gomega.NewWithT(t)
		flow, jobs := leaveIntents(t, h)
		r := h.transfer(t, flow).start(t, h.reader, 0)
		defer r.stop(os.Interrupt)
		r.expectBatches(batchState{"scans", "open", jobs, batchCounts{Stored: jobs}})

		var results struct{ Items []struct{ ID, File string } }
		must(t, json.Unmarshal(r.call(http.MethodGet, "batches/scans/results?limit=1000", nil, ""), &results))
		g.Expect(results.Items).To(gomega.HaveLen(jobs))
		for _, member := range results.Items {
			g.Expect(member.File).To(gomega.HaveSuffix(".pdf"))
			g.Expect(member.ID).To(gomega.HaveSuffix(member.File))
		}
	})
}
