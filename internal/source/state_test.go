package source

import (
	"testing"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestASourceThatGetsNoneOfTheCountedMessagesSaysSo(t *testing.T) {
	for name, c := range map[string]struct {
		room, waiting int64
		want          string
	}{
		"withheld":     {5, 9, runtimeconfig.SourceBlocked},
		"a busy pool":  {0, 9, runtimeconfig.SourceReading},
		"empty broker": {5, 0, runtimeconfig.SourceReading},
	} {
		s, depth := newState(Options{}), Depth{Known: true, Waiting: c.waiting}
		s.noteGrant(&pb.SourceGrant{Active: true, Room: c.room}, 0, "")
		for range maxEmptyMeasurements + 1 {
			s.noteDepth(depth, true)
		}
		if got := s.status(true).GetReason(); got != c.want {
			t.Errorf("%s: the reason is %s, want %s", name, got, c.want)
		}
		s.noteReceived(1)
		s.noteDepth(depth, true)
		if got := s.status(true).GetReason(); got != runtimeconfig.SourceReading {
			t.Errorf("%s: after a message the reason is %s", name, got)
		}
	}
}
