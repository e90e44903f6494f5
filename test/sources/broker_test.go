package sources

import (
	"testing"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// testBroker is a real server on loopback, for the conformance suite and the kill tests. A fixture ends
// its processes with the test that started it.
type testBroker interface {
	// NewQueue creates an empty queue. An ordered queue keeps the order of each outgoing.Key.
	NewQueue(t *testing.T, ordered bool) brokerQueue
	// Crash ends the server, or a node of it, with SIGKILL, starts it again with its data, and
	// returns true when it answers. It does nothing and returns false if the server keeps no data.
	Crash(t *testing.T) bool
}

// brokerQueue is one queue of a testBroker.
type brokerQueue struct {
	// Document has the broker's section set.
	Document runtimeconfig.Source
	// Secret and TLS are the files of the source's two Secrets. Set TLS["ca.crt"] if the server can.
	Secret, TLS map[string]string
	// WrongSecret is a Secret that the broker refuses, or nil if it checks no credentials.
	WrongSecret map[string]string
	// Publish sends messages in order with the broker's ordinary client, and returns nil once the
	// broker has confirmed all. After an error it is called again with the same messages, so it
	// must reconnect by itself.
	Publish func(messages []outgoing) error
	// Delete removes the queue, and Create makes it again under the same name.
	Delete, Create func() error
	// Count returns how many messages the broker has in any state, or -1 after an error. It may be nil.
	Count func() int
	// EmptyBodies says that the broker accepts a message without a body.
	EmptyBodies bool
}

// outgoing is a message to publish.
type outgoing struct {
	// ID is the publisher's id, for brokers that take or deduplicate by one.
	ID string
	// Key is the ordered group, or else the attribute workpulling-key.
	Key         string
	ContentType string
	Attributes  map[string]string
	Body        []byte
}
