// Package sourcetest defines the fixtures on which test/sources runs its suites for each adapter.
package sourcetest

import (
	"testing"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// Broker is a real server on loopback, for the conformance suite and the kill tests. A fixture ends
// its processes with the test that started it.
type Broker interface {
	// NewQueue creates an empty queue. An ordered queue keeps the order of each Outgoing.Key.
	NewQueue(t *testing.T, ordered bool) Queue
	// Crash ends the server, or a node of it, with SIGKILL, starts it again with its data, and
	// returns true when it answers. It does nothing and returns false if the server keeps no data.
	Crash(t *testing.T) bool
}

// Queue is one queue of a Broker.
type Queue struct {
	// Document has the broker's section set.
	Document runtimeconfig.Source
	// Secret and TLS are the files of the source's two Secrets. Set TLS["ca.crt"] if the server can.
	Secret, TLS map[string]string
	// WrongSecret is a Secret that the broker refuses, or nil if it checks no credentials.
	WrongSecret map[string]string
	// Publish sends messages in order with the broker's ordinary client, and returns nil once the
	// broker has confirmed all. After an error it is called again with the same messages, so it
	// must reconnect by itself.
	Publish func(messages []Outgoing) error
	// Delete removes the queue, and Create makes it again under the same name.
	Delete, Create func() error
	// Count returns how many messages the broker has in any state, or -1 after an error. It may be nil.
	Count func() int
	// EmptyBodies says that the broker accepts a message without a body.
	EmptyBodies bool
}

// Outgoing is a message to publish.
type Outgoing struct {
	// ID is the publisher's id, for brokers that take or deduplicate by one.
	ID string
	// Key is the ordered group, or else the attribute workpulling-key.
	Key         string
	ContentType string
	Attributes  map[string]string
	Body        []byte
}
