package heap

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/test/bufconn"

	"github.com/workpulling/workpulling/internal/testkit"
)

func TestOnlyIdleGRPCConnectionsMakeRoomForNewOnes(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		const firstCall = 3 * time.Second
		inner := bufconn.Listen(1 << 10)
		listener, options := NewListener(inner, 1).ForGRPC(insecure.NewCredentials(), firstCall) // two in all
		server := grpc.NewServer(options...)
		healthpb.RegisterHealthServer(server, health.NewServer())
		var serving sync.WaitGroup
		serving.Go(func() { _ = server.Serve(listener) })
		defer serving.Wait()
		defer server.Stop()

		var conns []*grpc.ClientConn
		connect := func() healthpb.HealthClient {
			conn, err := grpc.NewClient("passthrough:///server", grpc.WithTransportCredentials(insecure.NewCredentials()),
				grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return inner.DialContext(ctx) }))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			conns = append(conns, conn)
			conn.Connect()
			synctest.Wait()
			return healthpb.NewHealthClient(conn)
		}
		watch := func() (end func()) {
			ctx, end := context.WithCancel(t.Context())
			if _, err := connect().Watch(ctx, &healthpb.HealthCheckRequest{}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			return end
		}
		expect := func(when string, want ...bool) {
			t.Helper()
			synctest.Wait()
			var open []bool
			for _, conn := range conns {
				open = append(open, conn.GetState() == connectivity.Ready)
			}
			if diff := cmp.Diff(want, open); diff != "" {
				t.Errorf("open connections %s (-want +got):\n%s", when, diff)
			}
		}

		began, endFirst := time.Now(), watch()
		watch()
		watch()
		connect()
		<-time.After(time.Second) // so that the next one is younger
		connect()
		expect("with three streams and two new ones", true, true, true, true, true)

		endFirst()
		watch()
		expect("after a stream has ended and another has begun", false, true, true, false, true, true)
		if waited := time.Since(began); waited < firstCall {
			t.Errorf("a new connection was closed after %s", waited)
		}
	})
}
