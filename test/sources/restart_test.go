//go:build sources

package sources

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// A message that counted as waiting would keep a pool above zero, and a run from exiting.
func TestAMessageStaysSetAsideThroughARestart(t *testing.T) {
	for name, start := range map[string]func(*testing.T) testBroker{
		"JetStream":  func(t *testing.T) testBroker { return startJetStream(t) },
		"PostgreSQL": func(t *testing.T) testBroker { return startPostgreSQL(t) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBed(t, start(t).NewQueue(t, false), false)
			b.publish(outgoing{ID: "large", ContentType: "text/plain", Body: bytes.Repeat([]byte("x"), maxPayload+1)})
			b.startProducer()
			b.startWorker(4, nil)
			stop := b.startSource("first")
			b.until("the cause, with the body's size", func() bool {
				return strings.Contains(b.status().GetSetAsideMessage(), fmt.Sprintf("has %d bytes", maxPayload+1))
			})
			stop()
			b.startSource("second")
			b.until("the second pod to count the message", func() bool {
				s := b.status()
				return s.GetPodName() == "second" && s.GetReason() == runtimeconfig.SourceReading && s.GetSetAside() == 1
			})
			b.awaitDepth(0)
			if b.status().GetSetAsideMessage() == "" {
				t.Error("the report has a count without a message")
			}
		})
	}
}
