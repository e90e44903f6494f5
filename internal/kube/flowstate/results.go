package flowstate

import (
	"fmt"
	"strings"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// evictedResults says that results or ids were removed before the end of their retention, or that the
// results which a final step needs may soon be.
func (f Flow) evictedResults(s *protocolv1.FlowStats) Problem {
	evicted, batch, window := s.GetEvictedResults(), s.GetResultsAtRisk(), s.GetShortenedWindowSeconds()
	var causes []string
	switch {
	case evicted > 0:
		causes = append(causes, Count(evicted, "result was", "results were")+" removed within the retention, because the finished jobs exceed spec.results.maxBytes")
	case batch != "":
		causes = append(causes, "the results are near spec.results.maxBytes, where the oldest are removed")
	}
	remedy := raiseResults(s) + ", or lower spec.results.retentionSeconds if results are read sooner"
	if batch != "" {
		causes = append(causes, fmt.Sprintf("the final step of batch %q fails if it loses one", batch))
		remedy = raiseResults(s) + ", or let that step end; see what it waits for with " +
			f.Command("workpulling batches status "+f.Name+" "+argument(batch, "BATCH"))
	}
	if window > 0 {
		causes = append(causes, "a repeated id runs again after "+windowText(time.Duration(window)*time.Second)+", because the ids alone exceed spec.results.maxBytes")
	}
	if len(causes) == 0 {
		return Problem{}
	}
	if f.Queue == v1alpha1.QueueMemory {
		remedy += "; a Memory queue also limits them to an eighth of the producer's memory"
	}
	return Warning(v1alpha1.ReasonResultsEvicted, strings.Join(causes, ", and "), remedy)
}

// raiseResults and orLowerResults are all of a flow's advice on spec.results.maxBytes. They never contradict each other.
func raiseResults(s *protocolv1.FlowStats) string {
	lacksRoom := s.GetVolume() != nil || s.GetQueueCode() == runtimeconfig.QueueFull || s.GetQueueCode() == runtimeconfig.QueueNoMemory
	if lacksRoom {
		return "give the queue more room, because it cannot keep more results now"
	}
	return "raise that limit"
}

// orLowerResults adds spec.results.maxBytes to the advice to lower a setting, unless that limit is too low already.
func orLowerResults(advice string, s *protocolv1.FlowStats) string {
	if s.GetEvictedResults() > 0 || s.GetResultsAtRisk() != "" || s.GetShortenedWindowSeconds() > 0 {
		return advice
	}
	return advice + " or spec.results.maxBytes"
}

// windowText rounds down, and coarsely, because each change of a message is a write to the API server.
func windowText(window time.Duration) string {
	const step = 10 * time.Minute
	switch {
	case window >= 3*time.Hour:
		return fmt.Sprintf("about %d h", window/time.Hour)
	case window >= step:
		return fmt.Sprintf("about %d min", window.Truncate(step)/time.Minute)
	}
	return fmt.Sprintf("%d s", window/time.Second)
}
