package scalerfeed

import (
	"context"
	"net"
	"path/filepath"
	"sync"
	"testing"

	"github.com/go-logr/logr"
	"google.golang.org/grpc"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/workpulling/workpulling/internal/operator/flowstats"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/fencing"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
)

const host = "workpulling-operator.workpulling-system.svc"

var (
	orders  = autoscale.Subject{Kind: autoscale.Flow, Namespace: "shop", Name: "orders"}
	packers = autoscale.Subject{Kind: autoscale.Pool, Namespace: "shop", Name: "packers"}
)

// office is the address behind which leaders come and go.
type office struct {
	t         *testing.T
	authority *transporttest.Authority
	serving   *transport.Certificate
	address   string
}

func newOffice(t *testing.T) *office {
	t.Helper()
	authority := transporttest.NewAuthority(t)
	certificate, err := transport.NewCertificate(authority.Issue(t, host))
	if err != nil {
		t.Fatal(err)
	}
	return &office{t: t, authority: authority, serving: certificate, address: testkit.FreeAddress(t)}
}

// leader is one process that leads.
type leader struct {
	server  *flowstats.Server
	clock   *clocktesting.FakeClock
	changed autoscale.Signal
	// resign ends the leadership, and end the process besides.
	resign, end func()

	mu   sync.Mutex
	sees autoscale.Snapshot
}

// see changes what the leader sees.
func (l *leader) see(s autoscale.Snapshot) {
	l.mu.Lock()
	l.sees = s
	l.mu.Unlock()
	l.changed.Set()
}

func (l *leader) look(context.Context) (autoscale.Snapshot, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sees, nil
}

// judge knows the tokens "namespace/account" of the list.
func judge(_ context.Context, token string) (fencing.PodToken, error) {
	switch token {
	case "workpulling-system/scaler", "shop/scaler", "workpulling-system/operator":
		return fencing.PodToken{Namespace: filepath.Dir(token), ServiceAccount: filepath.Base(token), Pod: "pod", PodUID: "uid"}, nil
	}
	return fencing.PodToken{}, &transport.Refusal{Code: protocol.RefusedIdentity, Label: transport.LabelTokenInvalid, Reason: "no token of this cluster"}
}

// lead has a new process lead, which sees something. Its clock is that of the heartbeat and the pace, and runs as it is stepped; nil is the real one.
func (o *office) lead(sees autoscale.Snapshot, pace *clocktesting.FakeClock) *leader {
	o.t.Helper()
	l := &leader{sees: sees, clock: pace}
	var ticks clock.Clock = clock.RealClock{}
	if pace != nil {
		ticks = pace
	}
	serving := transport.ServerTLS(o.serving)
	serving.NextProtos = []string{"h2"}
	leading, resign := context.WithCancel(context.Background())
	l.server = &flowstats.Server{TLS: serving, Registry: flowstats.NewRegistry(clock.RealClock{}, 0), Log: logr.Discard()}
	l.server.Beside = func(_ context.Context, registrar grpc.ServiceRegistrar) {
		feed := &Server{
			Look: l.look, Changed: l.changed.Changed, Judge: judge, Namespace: "workpulling-system", ServiceAccount: "scaler",
			TurnAway: l.server.TurnAway, Clock: ticks,
		}
		feed.Register(leading, registrar)
	}
	listener, err := net.Listen("tcp", o.address)
	if err != nil {
		o.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := l.server.Serve(ctx, listener); err != nil {
			o.t.Error(err)
		}
	})
	l.resign = resign
	l.end = func() {
		resign()
		cancel()
		running.Wait()
	}
	o.t.Cleanup(l.end)
	return l
}

// peer is how somebody with a token meets the leader.
func (o *office) peer(token string) transport.Peer {
	return transport.Peer{Address: o.address, TLS: transport.ClientTLS(o.authority.CAFile(), host), TokenFile: transporttest.TokenFile(o.t, token)}
}

// client runs a client until the test ends. Its clock runs as it is stepped.
func (o *office) client() (*Client, *clocktesting.FakeClock) {
	o.t.Helper()
	ticks := clocktesting.NewFakeClock(noon)
	c := NewClient(Options{Peer: o.peer("workpulling-system/scaler"), Clock: ticks, Log: logr.Discard()})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := c.Run(ctx); err != nil {
			o.t.Error(err)
		}
	})
	o.t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	return c, ticks
}
