package heap

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/peer"
)

// pipeStream is a stream on a connection of its own. As in gRPC, another goroutine reads that.
type pipeStream struct {
	grpc.BidiStreamingServer[int, int]
	ctx      context.Context //nolint:containedctx // that of a stream
	messages chan int
}

func (s pipeStream) Context() context.Context { return s.ctx }

func (s pipeStream) Recv() (*int, error) {
	n := <-s.messages
	return &n, nil
}

// sender is the peer of a gated stream.
type sender struct {
	conn     net.Conn
	messages chan int
	sent     chan struct{} // receives a token for each write that was read
	next     chan struct{} // lets the handler ask for another message
}

func newSender(t *testing.T, frames *Frames) *sender {
	client, raw := net.Pipe()
	conn, _, err := meteredCredentials{insecure.NewCredentials()}.ServerHandshake(raw)
	if err != nil {
		t.Fatal(err)
	}
	s := &sender{conn: client, messages: make(chan int, 1), sent: make(chan struct{}, 8), next: make(chan struct{})}
	gated, done := Gate(frames, pipeStream{ctx: peer.NewContext(t.Context(), &peer.Peer{LocalAddr: conn.LocalAddr()}), messages: s.messages})
	go func() {
		for buffer, err := make([]byte, 16<<10), error(nil); err == nil; {
			_, err = conn.Read(buffer)
		}
	}()
	go func() {
		defer done()
		for open := true; open; _, open = <-s.next {
			_, _ = gated.Recv()
		}
	}()
	t.Cleanup(func() {
		conn.Close()
		close(s.messages)
		close(s.next)
	})
	synctest.Wait()
	return s
}

// send writes bytes, which end a message if whole is set. It returns when nothing moves any more.
func (s *sender) send(bytes int, whole bool) {
	go func() {
		if _, err := s.conn.Write(make([]byte, bytes)); err == nil && whole {
			s.messages <- bytes
			s.sent <- struct{}{}
		}
	}()
	synctest.Wait()
}

func TestLargeMessagesAreReceivedOneAtATime(t *testing.T) {
	for name, tc := range map[string]struct {
		whole bool // the first message arrives, and its handler keeps it
		end   func(first *sender)
	}{
		"until the first is handled": {whole: true, end: func(first *sender) {
			<-time.After(time.Minute)
			first.next <- struct{}{}
		}},
		"until the first sender stalls": {end: func(*sender) { <-time.After(2 * slowPeriod) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				budget := NewBudget(logr.Discard(), 1)
				frames := budget.Frames("frames", 1)
				first, second, small := newSender(t, frames), newSender(t, frames), newSender(t, frames)
				first.send(2*mediumBytes, tc.whole)
				second.send(2*mediumBytes, true)
				small.send(freeBytes, true)
				if len(second.sent) != 0 || len(small.sent) != 1 || budget.Throttled()["frames"] != 1 {
					t.Fatalf("%d large and %d small messages passed after %v waits, want only the small one",
						len(second.sent), len(small.sent), budget.Throttled())
				}
				tc.end(first)
				synctest.Wait()
				if len(second.sent) != 1 {
					t.Error("the second message still waits")
				}
			})
		})
	}
}
