package flowstats

import (
	"fmt"
	"slices"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// Source returns what a report says about one JobSource, or nil if the producer does not know it.
func Source(s *protocolv1.FlowStats, name string) *protocolv1.SourceStatus {
	for _, source := range s.GetSources() {
		if source.Name == name {
			return source
		}
	}
	return nil
}

// FeedingSources returns the sources whose messages are going to become jobs. It leaves out paused
// sources, and all sources of a flow that takes no jobs.
func FeedingSources(s *protocolv1.FlowStats) []*protocolv1.SourceStatus {
	if s.GetState() != runtimeconfig.StateRunning {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.Sources), func(source *protocolv1.SourceStatus) bool {
		return source.Reason == runtimeconfig.SourcePaused
	})
}

// UnknownDepth says why more jobs may wait at a broker than the report shows, or returns "".
func UnknownDepth(s *protocolv1.FlowStats) string {
	for _, source := range FeedingSources(s) {
		if source.Depth == nil {
			return fmt.Sprintf("the depth of source %s is not known (%s)", source.Name, source.Reason)
		}
	}
	return ""
}

// sameSourceStates compares the sources by the fields that decide the conditions of a JobSource.
func sameSourceStates(x, y *protocolv1.FlowStats) bool {
	return slices.EqualFunc(x.Sources, y.Sources, func(a, b *protocolv1.SourceStatus) bool {
		sameSource := a.Name == b.Name && a.GetConsumer().GetName() == b.GetConsumer().GetName()
		sameConfig := a.ConfigHash == b.ConfigHash && a.UnappliedCause == b.UnappliedCause
		sameLimit := a.GetJobs().GetMaxJobs() == b.GetJobs().GetMaxJobs()
		sameHealth := a.Reason == b.Reason && (a.Depth == nil) == (b.Depth == nil) && (a.SetAside == 0) == (b.SetAside == 0)
		return sameSource && sameConfig && sameLimit && sameHealth
	})
}
