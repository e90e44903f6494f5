package transporttest

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/transport"
)

// Tokens is a fake Authenticator. It accepts "pod:<uid>" as a worker, "user:<name>" as a submitter,
// "app:<name>" as a submitter of the flow's app, and "member:<name>" as another producer of the flow.
type Tokens struct {
	mu      sync.Mutex
	refused error
}

// Refuse makes every check fail with err, until it is called with nil.
func (a *Tokens) Refuse(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refused = err
}

func (a *Tokens) check(token, prefix string) (string, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.refused != nil {
		return "", a.refused
	}
	name, ok := strings.CutPrefix(token, prefix)
	if !ok {
		return "", &transport.Refusal{Code: protocol.RefusedIdentity, Label: transport.LabelTokenInvalid, Reason: "no such token"}
	}
	return name, nil
}

// AuthenticateWorker implements transport.Authenticator.
func (a *Tokens) AuthenticateWorker(_ context.Context, token string) (protocol.WorkerIdentity, error) {
	uid, err := a.check(token, "pod:")
	return protocol.WorkerIdentity{PodUID: uid, PodName: "pod-" + uid, Pool: "pool"}, err
}

// AuthenticateSubmitter implements transport.Authenticator.
func (a *Tokens) AuthenticateSubmitter(_ context.Context, token, _ string) (transport.Submitter, error) {
	if name, err := a.check(token, "member:"); err == nil {
		return transport.Submitter{Subject: name, Member: true}, nil
	}
	if name, err := a.check(token, "app:"); err == nil {
		return transport.Submitter{Subject: name, App: true}, nil
	}
	name, err := a.check(token, "user:")
	return transport.Submitter{Subject: name}, err
}

// TokenFile writes a token into a file.
func TokenFile(t testing.TB, token string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(name, []byte(token+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}
