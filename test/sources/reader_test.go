//go:build sources

package sources

import (
	"strconv"
	"testing"

	"github.com/workpulling/workpulling/internal/source"
)

// openReader opens the adapter without the loop.
func (b *bed) openReader() (source.Reader, error) {
	loop := b.newLoop("direct")
	return loop.Open(b.t.Context(), source.Settings{Files: loop.Files, Log: loop.Log, Strict: b.flow.StrictKeys, MaxPayload: maxPayload})
}

// receive returns the next n messages, and asks for at most batch at a time.
func (b *bed) receive(reader source.Reader, n, batch int) (messages []source.Message) {
	b.t.Helper()
	b.until("all messages", func() bool {
		more, err := reader.Receive(b.t.Context(), source.Limit{Messages: min(batch, n-len(messages)), Bytes: 1 << 20})
		must(b.t, err)
		messages = append(messages, more...)
		return len(messages) == n
	})
	return messages
}

func checkInOrder(t *testing.T, messages []source.Message) {
	t.Helper()
	for i, m := range messages {
		if string(m.Body) != strconv.Itoa(i) {
			t.Fatalf("message %s arrived at position %d", m.Body, i)
		}
	}
}

// runWith runs tests that need more of their broker than testBroker.
func runWith[B any](t *testing.T, broker B, tests map[string]func(*testing.T, B)) {
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, broker)
		})
	}
}
