package scalerfeed

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/workpulling/workpulling/internal/scaling/autoscale"
	"github.com/workpulling/workpulling/internal/testkit"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
)

var noon = time.Unix(1_000_000, 0)

func waiting(n int64) autoscale.Numbers { return autoscale.Numbers{UID: "u", Backlog: n} }

func unknown(why string, unheard bool) autoscale.Numbers {
	return autoscale.Numbers{UID: "u", Unknown: why, Unheard: unheard}
}

// tells waits until a client tells a number.
func tells(t *testing.T, c *Client, of autoscale.Subject, want int64) {
	t.Helper()
	testkit.Eventually(t, of.String()+" is told", func() bool {
		got, err := c.Value(of, autoscale.Backlog)
		return err == nil && got == want
	})
}

// refuses waits until a client says why it tells no number.
func refuses(t *testing.T, c *Client, of autoscale.Subject, why string) {
	t.Helper()
	testkit.Eventually(t, of.String()+" is not told because "+why, func() bool {
		got, err := c.Value(of, autoscale.Backlog)
		found, ok := errors.AsType[*autoscale.UnknownError](err)
		return ok && got == 0 && strings.Contains(found.Why, why) && found.Subject == of
	})
}

func TestTheClientFollows(t *testing.T) {
	o := newOffice(t)
	l := o.lead(autoscale.Snapshot{orders: waiting(5), packers: unknown("flow orders: loads", false)}, nil)
	c, _ := o.client()
	tells(t, c, orders, 5)
	refuses(t, c, packers, "flow orders: loads")

	changed := c.Changed()
	l.see(autoscale.Snapshot{orders: waiting(6), packers: waiting(3)})
	select {
	case <-changed:
	case <-time.After(testkit.Timeout):
		t.Fatal("no change was told")
	}
	tells(t, c, orders, 6)
	tells(t, c, packers, 3)
	l.see(autoscale.Snapshot{packers: waiting(3)})
	refuses(t, c, orders, "there is no such flow")
	tells(t, c, packers, 3)
}

func TestNothingIsKnownBeforeTheLeaderWasReached(t *testing.T) {
	c := NewClient(Options{Clock: clocktesting.NewFakeClock(noon), Log: logr.Discard()})
	refuses(t, c, orders, "has not been reached yet")
	if _, ever := c.Heard(); ever {
		t.Error("somebody was heard")
	}
}

// A change of the leader disturbs nobody who asks: what the new one has not heard of yet keeps its number, up to the greatest age.
func TestAChangeOfTheLeader(t *testing.T) {
	o := newOffice(t)
	first := o.lead(autoscale.Snapshot{orders: waiting(5), packers: waiting(2)}, nil)
	c, ticks := o.client()
	tells(t, c, orders, 5)
	first.end()
	testkit.Eventually(t, "the client has lost the leader", func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return !c.state.held[orders].kept.IsZero()
	})
	ticks.Step(40 * time.Second)
	tells(t, c, orders, 5)

	second := o.lead(autoscale.Snapshot{orders: unknown("not yet", true), packers: unknown("not yet", true)}, nil)
	c.retried(t, ticks)
	tells(t, c, orders, 5)
	tells(t, c, packers, 2)
	second.see(autoscale.Snapshot{orders: waiting(7), packers: unknown("not yet", true)})
	tells(t, c, orders, 7)
	tells(t, c, packers, 2)
	// Beyond the greatest age of what the first one said. The second is not silent meanwhile.
	for range 5 {
		ticks.Step(5 * time.Second)
		second.changed.Set()
		second.see(autoscale.Snapshot{orders: waiting(7), packers: unknown("not yet", true), {Kind: autoscale.Flow, Name: ticks.Now().String()}: {}})
		c.heardNow(t)
	}
	tells(t, c, orders, 7)
	refuses(t, c, packers, "it was last known more than 1m0s ago")
	second.see(autoscale.Snapshot{orders: waiting(7), packers: waiting(9)})
	tells(t, c, packers, 9)
}

// retried steps the clock until the client has met a leader again.
func (c *Client) retried(t *testing.T, ticks *clocktesting.FakeClock) {
	t.Helper()
	heard := func() time.Time {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.state.heard
	}
	before := heard()
	testkit.Eventually(t, "the client has found a leader", func() bool {
		ticks.Step(50 * time.Millisecond)
		return heard().After(before)
	})
}

// heardNow waits until the leader was heard at this moment of the clock.
func (c *Client) heardNow(t *testing.T) {
	t.Helper()
	testkit.Eventually(t, "the leader was heard", func() bool {
		age, ever := c.Heard()
		return ever && age == 0
	})
}

// What a new leader knows to be unknown is unknown at once, and so is another object of the same name.
func TestANewLeaderThatKnowsBetter(t *testing.T) {
	o := newOffice(t)
	first := o.lead(autoscale.Snapshot{orders: waiting(5), packers: waiting(2)}, nil)
	c, ticks := o.client()
	tells(t, c, orders, 5)
	first.end()
	another := unknown("not yet", true)
	another.UID = "another"
	o.lead(autoscale.Snapshot{orders: unknown("its producer loads", false), packers: another}, nil)
	c.retried(t, ticks)
	refuses(t, c, orders, "its producer loads")
	refuses(t, c, packers, "not yet")
}

// Without a leader the numbers hold up to the greatest age, and not longer; then they come back.
func TestALongAbsenceOfTheLeader(t *testing.T) {
	o := newOffice(t)
	first := o.lead(autoscale.Snapshot{orders: waiting(5)}, nil)
	c, ticks := o.client()
	tells(t, c, orders, 5)
	first.end()
	ticks.Step(DefaultMaxAge)
	tells(t, c, orders, 5)
	ticks.Step(time.Second)
	refuses(t, c, orders, "the operator's leader has not been heard for more than 1m0s")
	refuses(t, c, packers, "the operator's leader has not been heard for more than 1m0s")
	_, before := c.Value(orders, autoscale.Backlog)
	ticks.Step(time.Second)
	if _, after := c.Value(orders, autoscale.Backlog); after.Error() != before.Error() {
		t.Errorf("%q a second after %q: an autoscaler writes its status, and an Event, at each change of it", after, before)
	}
	o.lead(autoscale.Snapshot{orders: waiting(8)}, nil)
	c.retried(t, ticks)
	tells(t, c, orders, 8)
}

// A leader says every few seconds that it stands by what it has said.
func TestHeartbeats(t *testing.T) {
	o := newOffice(t)
	pulse := clocktesting.NewFakeClock(noon)
	o.lead(autoscale.Snapshot{orders: waiting(5)}, pulse)
	c, ticks := o.client()
	tells(t, c, orders, 5)
	for range 20 {
		ticks.Step(silence / 2)
		testkit.Eventually(t, "the heart beats", func() bool {
			pulse.Step(heartbeat)
			age, _ := c.Heard()
			return age == 0
		})
	}
	tells(t, c, orders, 5)
}

// At most four messages a second go out, however much changes.
func TestThePace(t *testing.T) {
	o := newOffice(t)
	pulse := clocktesting.NewFakeClock(noon)
	l := o.lead(autoscale.Snapshot{orders: waiting(0)}, pulse)
	c, _ := o.client()
	tells(t, c, orders, 0)
	for n := int64(1); n < 5; n++ {
		l.see(autoscale.Snapshot{orders: waiting(n)})
	}
	testkit.Eventually(t, "the leader waits", pulse.HasWaiters)
	if got, err := c.Value(orders, autoscale.Backlog); got != 0 || err != nil {
		t.Errorf("%d, %v before it is time", got, err)
	}
	pulse.Step(pace)
	tells(t, c, orders, 4)
}

// deaf is a leader that says everything once, and then nothing.
type deaf struct {
	protocolv1.UnimplementedScaleMetricsServer

	calls atomic.Int64
}

func (d *deaf) Watch(_ *protocolv1.WatchScaleMetricsRequest, stream grpc.ServerStreamingServer[protocolv1.ScaleMetricsUpdate]) error {
	if err := stream.Send(updates(nil, autoscale.Snapshot{orders: waiting(d.calls.Add(1))})[0]); err != nil {
		return err
	}
	<-stream.Context().Done()
	return nil
}

// A leader that hangs is left for whoever answers next.
func TestASilentLeaderIsLeft(t *testing.T) {
	o, d := newOffice(t), new(deaf)
	server := transport.NewServer(transport.ServerTLS(o.serving))
	protocolv1.RegisterScaleMetricsServer(server, d)
	listener, err := net.Listen("tcp", o.address)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve(listener)
	}()
	t.Cleanup(func() {
		server.Stop()
		<-done
	})
	c, ticks := o.client()
	tells(t, c, orders, 1)
	ticks.Step(silence - time.Second)
	if got := d.calls.Load(); got != 1 {
		t.Errorf("%d calls before it was silent for long", got)
	}
	testkit.Eventually(t, "the client has called again", func() bool {
		ticks.Step(time.Second)
		return d.calls.Load() > 1
	})
}

// When a leader ends, its producers' streams break as its scaler's does. What it would take from that is not sent.
func TestALeaderThatEndsSendsNothingMore(t *testing.T) {
	o := newOffice(t)
	l := o.lead(autoscale.Snapshot{orders: waiting(5)}, nil)
	c, _ := o.client()
	tells(t, c, orders, 5)
	l.resign()
	l.see(autoscale.Snapshot{orders: unknown("its producer does not report any more", false)})
	testkit.Eventually(t, "the client has lost the leader", func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return !c.state.held[orders].kept.IsZero()
	})
	tells(t, c, orders, 5)
}

// One ServiceAccount may follow. Everybody else is refused, and counted.
func TestOnlyTheScalerMayFollow(t *testing.T) {
	o := newOffice(t)
	l := o.lead(autoscale.Snapshot{orders: waiting(5)}, nil)
	for token, want := range map[string]struct {
		code  codes.Code
		label transport.Label
	}{
		"workpulling-system/scaler":   {codes.OK, ""},
		"workpulling-system/operator": {codes.PermissionDenied, transport.LabelServiceAccount},
		"shop/scaler":                 {codes.PermissionDenied, transport.LabelServiceAccount},
		"nonsense":                    {codes.Unauthenticated, transport.LabelTokenInvalid},
		"":                            {codes.Unauthenticated, transport.LabelTokenMissing},
	} {
		t.Run(token, func(t *testing.T) {
			before := l.server.Refused.Counts()[want.label]
			conn, err := o.peer(token).Connect()
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			stream, err := protocolv1.NewScaleMetricsClient(conn).Watch(ctx, &protocolv1.WatchScaleMetricsRequest{})
			if err == nil {
				_, err = stream.Recv()
			}
			if status.Code(err) != want.code {
				t.Errorf("%v, want %s", err, want.code)
			}
			if got := l.server.Refused.Counts()[want.label]; want.label != "" && got != before+1 {
				t.Errorf("%d refusals for %s, %d before", got, want.label, before)
			}
		})
	}
}

// Who is refused keeps trying, and says nothing of zero.
func TestARefusedClient(t *testing.T) {
	o := newOffice(t)
	l := o.lead(autoscale.Snapshot{orders: waiting(5)}, nil)
	ticks := clocktesting.NewFakeClock(noon)
	c := NewClient(Options{Peer: o.peer("shop/scaler"), Clock: ticks, Log: logr.Discard()})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- c.Run(ctx) }()
	testkit.Eventually(t, "it was refused three times", func() bool {
		ticks.Step(time.Second)
		return l.server.Refused.Counts()[transport.LabelServiceAccount] >= 3
	})
	refuses(t, c, orders, "has not been reached yet")
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
