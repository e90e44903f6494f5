package heap

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/peer"

	"github.com/workpulling/workpulling/internal/base/grpcconn"
	"github.com/workpulling/workpulling/internal/testkit"
)

// message is the size of one.
type message int

func (m *message) SizeVT() int { return int(*m) }

// pipeStream is a stream of a connection. As in gRPC, another goroutine reads that.
type pipeStream struct {
	grpc.BidiStreamingServer[message, int]
	ctx      context.Context //nolint:containedctx // that of a stream
	messages chan int
}

func (s pipeStream) Context() context.Context { return s.ctx }

func (s pipeStream) Recv() (*message, error) {
	n := message(<-s.messages)
	return &n, nil
}

// sender is the peer of a gated stream.
type sender struct {
	ctx      context.Context //nolint:containedctx // that of the connection's calls
	conn     net.Conn
	ended    chan error
	messages chan int
	sent     chan struct{} // receives a token for each write that was read
	next     chan struct{} // lets the handler ask for another message
}

func newSender(t *testing.T, frames *Frames) *sender {
	client, raw := net.Pipe()
	conn, _, err := grpcconn.Credentials(insecure.NewCredentials(), newMeteredConn).ServerHandshake(raw)
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for buffer, err := make([]byte, 16<<10), error(nil); err == nil; {
			_, err = conn.Read(buffer)
		}
	}()
	t.Cleanup(func() { conn.Close() })
	return (&sender{conn: client, ctx: peer.NewContext(t.Context(), &peer.Peer{LocalAddr: conn.LocalAddr()})}).another(t, frames)
}

// another opens a further stream on the sender's connection.
func (s *sender) another(t *testing.T, frames *Frames) *sender {
	s = &sender{
		ctx: s.ctx, conn: s.conn, ended: make(chan error, 1),
		messages: make(chan int, 1), sent: make(chan struct{}, 8), next: make(chan struct{}),
	}
	go func() {
		s.ended <- Serve(frames, pipeStream{ctx: s.ctx, messages: s.messages}, func(gated grpc.BidiStreamingServer[message, int]) error {
			go func() {
				for open := true; open; _, open = <-s.next {
					_, _ = gated.Recv()
				}
			}()
			<-gated.Context().Done()
			return nil
		})
	}()
	t.Cleanup(func() {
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
			testkit.Synctest(t, func(t *testing.T) {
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

func TestStreamsThatShareAConnection(t *testing.T) {
	t.Run("go on while their messages complete", func(t *testing.T) {
		testkit.Synctest(t, func(t *testing.T) {
			frames := NewBudget(logr.Discard(), 1).Frames("frames", 1)
			first := newSender(t, frames)
			second := first.another(t, frames)
			for range 4 {
				first.send(largeBytes/2, true)
				first.next <- struct{}{}
			}
			if synctest.Wait(); len(first.ended)+len(second.ended) > 0 || frames.buffered.Load() != 0 {
				t.Errorf("%d streams ended, and %d bytes are counted", len(first.ended)+len(second.ended), frames.buffered.Load())
			}
		})
	})
	for name, end := range map[string]func(newest *sender){
		"yield to the newest until its message is complete": func(newest *sender) { newest.send(1, true) },
		"yield to the newest until it is idle":              func(*sender) { <-time.After(3 * slowPeriod) },
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				frames := NewBudget(logr.Discard(), 1).Frames("frames", 1)
				old := newSender(t, frames)
				newest := old.another(t, frames)
				old.send(largeBytes/2+freeBytes, false)
				newest.send(1, true) // a small message does not hide the others
				newest.next <- struct{}{}
				newest.send(largeBytes/2, false)
				early := old.another(t, frames)
				end(newest)
				late := old.another(t, frames)
				got := []int{len(old.ended), len(newest.ended), len(early.ended), len(late.ended)}
				if diff := cmp.Diff([]int{1, 0, 1, 0}, got); diff != "" {
					t.Fatalf("ends of the old, newest, early and late stream (-want +got):\n%s", diff)
				}
				if err := <-old.ended; !errors.Is(err, errShared) {
					t.Errorf("the old stream ended with %v", err)
				}
			})
		})
	}
}
