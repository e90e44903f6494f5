package producer

import (
	"context"
	"os"
	"strings"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/sidecar/producer/callback"
)

// envCallbackToken holds the callback's bearer token. Users set it in spec.runtime.env.
const envCallbackToken = "CALLBACK_TOKEN"

// Callbacks returns how many outcomes the flow's callback has not delivered, and why if it fails.
// Call it after Stats: it then counts the outcome of every job whose end Stats showed as durable.
func (s *Sidecar) Callbacks() (pending int64, failure string) {
	status := s.parts.member.callbackStatus()
	return status.Pending, status.Failure
}

// newSender makes the callback sender of the term that begins.
func (s *sidecar) newSender(document runtimeconfig.Producer) *callback.Sender {
	sender := callback.New(callback.Options{
		Namespace: document.Namespace, Flow: document.Flow, Log: s.Log.WithName("callback"),
		QueueID: queueID(document), SecretFile: s.SigningFile,
		Intakes: callback.Intakes{CAFile: s.CAFile, TokenFile: s.TokenFile, Socket: document.RunSocket},
		Token:   strings.TrimSpace(os.Getenv(envCallbackToken)), // a Secret made from a file ends with a newline
	})
	sender.SetReceiver(receiverOf(document))
	s.member.sender.Store(sender)
	return sender
}

func receiverOf(document runtimeconfig.Producer) callback.Receiver {
	return callback.Receiver{URL: strings.TrimPrefix(document.CallbackURL, runtimeconfig.SignedURLPrefix), Secret: document.CallbackSecret}
}

// sendCallbacks delivers the outcomes of a term until ctx ends.
func (m *member) sendCallbacks(ctx context.Context, p *endpoint.Producer) {
	if sender := m.sender.Load(); sender != nil {
		sender.Run(ctx, p)
	}
}

// callbackStatus is the zero value while this member stands by.
func (m *member) callbackStatus() callback.Status {
	if sender := m.sender.Load(); sender != nil && m.producer() != nil {
		return sender.Status()
	}
	return callback.Status{}
}

// batchMayComplete reports whether the flow's last jobs have ended, and their batch does not know yet.
// Its callback must delay a deletion, and the end of a run.
func (m *member) batchMayComplete(stats endpoint.ProducerStats) bool {
	p := m.producer()
	return p != nil && stats.Jobs.Runnable+stats.InFlight == 0 && (stats.DirtyConfirms > 0 || p.Batches().Lagging())
}
