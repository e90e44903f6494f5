package traffic

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/test/bufconn"

	"github.com/workpulling/workpulling/internal/process/heap"
	"github.com/workpulling/workpulling/internal/testkit"
)

func TestSamples(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer near.Close()
		m := &Meter{Conn: near}
		if !m.sample().Unread {
			t.Error("a connection that nobody reads is not Unread")
		}
		go io.Copy(io.Discard, m)   //nolint:errcheck // it ends with the pipe
		go io.Copy(io.Discard, far) //nolint:errcheck // likewise
		for _, step := range []struct {
			name                      string
			queued, written, received int
			want                      Sample
		}{
			{name: "heartbeats", queued: 100, written: 120, received: 120},
			{name: "part of a message", received: 2 * NoiseBytes, want: Sample{Received: true}},
			{name: "a large message that left at once", queued: 1 << 20, written: 1 << 20},
			{name: "a large message that filled a buffer", queued: 1 << 20, written: 1 << 18},
			{name: "the peer takes some", written: 1 << 18, want: Sample{Unsent: true, Sent: true}},
			{name: "only a ping leaves", written: 20, want: Sample{Unsent: true}},
			{name: "the peer takes the rest", written: 1 << 19},
		} {
			m.Queue(step.queued)
			_, _ = m.Write(make([]byte, step.written))
			_, _ = far.Write(make([]byte, step.received))
			synctest.Wait()
			if diff := cmp.Diff(step.want, m.sample()); diff != "" {
				t.Errorf("%s (-want +got):\n%s", step.name, diff)
			}
		}
	})
}

func TestAServerWithAMemoryBudgetHasMeters(t *testing.T) {
	meters := make(chan *Meter, 1)
	server := grpc.NewServer(heap.Credentials(Credentials(insecure.NewCredentials())), grpc.UnaryInterceptor(
		func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
			meters <- Of(ctx)
			return handle(ctx, request)
		}))
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	listener := bufconn.Listen(1 << 10)
	go server.Serve(listener) //nolint:errcheck // it ends with Stop
	defer server.Stop()

	conn, err := grpc.NewClient("passthrough:///pipe", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := grpc_health_v1.NewHealthClient(conn).Check(t.Context(), &grpc_health_v1.HealthCheckRequest{}); err != nil {
		t.Fatal(err)
	}
	if <-meters == nil {
		t.Error("the call has no meter")
	}
}
