package producer_test

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/jobs"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
)

func TestWaitsLeaveMemoryForOtherRequests(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	const connections, callsEach, room = 16, 64, 768 // all requests together have room for 1,024
	p := newPod(t)
	p.options.MemoryLimit = (12 + 128) << 20
	p.document.ResultRetentionSec, p.document.ResultsMaxBytes = 600, 1<<20
	p.start()
	submit := func(key, query string, want int) {
		t.Helper()
		if code, body := p.submit(key, query); code != want {
			t.Errorf("job %s got %d %s, want %d", key, code, body, want)
		}
	}
	submit("a", "", http.StatusCreated)
	peer := transport.Peer{
		Address: p.options.TransportAddress, TLS: transport.ClientTLS(p.authority.CAFile(), host), TokenFile: transporttest.TokenFile(t, "user:alice"),
		Timeout: testkit.Timeout, // the handshakes compete with a thousand calls
	}
	request := &protocolv1.GetResultRequest{MessageId: "|alice|a", Wait: durationpb.New(jobs.MaxWait)}
	var waiting sync.WaitGroup
	t.Cleanup(waiting.Wait)
	var refused, dials atomic.Int64
	for range connections {
		conn, err := peer.Connect()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		for range callsEach {
			waiting.Go(func() {
				_, err := protocolv1.NewJobsClient(conn).GetResult(t.Context(), request)
				if status.Code(err) == codes.Unavailable && strings.Contains(err.Error(), "too many callers wait") {
					refused.Add(1)
				} else if err != nil {
					t.Error(err)
				}
			})
		}
	}
	p.until("the waits without room are refused", func() bool { return refused.Load() == connections*callsEach-room })
	submit("b", "", http.StatusCreated)
	submit("c", "?wait=confirmed&timeout=5m", http.StatusGatewayTimeout)

	peer.DialContext = func(_ context.Context, address string) (net.Conn, error) {
		dials.Add(1)
		return net.Dial("tcp", address)
	}
	waiting.Go(func() {
		if _, err := jobs.Dial(peer, jobs.RetryLimits{}).GetResult(t.Context(), request); err != nil {
			t.Errorf("the client gave up: %v", err)
		}
	})
	p.until("the client has asked again", func() bool { return dials.Load() > 1 })
	p.work()
	waiting.Wait()
}
