package endpoint_test

import (
	"context"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/workpulling/workpulling/runtime/delivery"
)

// gRPC sets its keepalive timeout on the socket, where it also ends a connection whose peer is only slow to read.
func TestTheKernelGivesAPeerTheWholeLivenessDeadline(t *testing.T) {
	f := newFlow(t, memoryQueue(t))
	f.start(t)
	conns := make(chan net.Conn, 1)
	peer := f.peer(t, "user:alice")
	peer.DialContext = func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		conns <- conn
		return conn, err
	}
	stream, err := peer.DialProducer(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	socket, err := (<-conns).(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var ms int
	if failure := socket.Control(func(fd uintptr) {
		ms, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
	}); failure != nil || err != nil {
		t.Fatal(failure, err)
	}
	if got, deadline := time.Duration(ms)*time.Millisecond, delivery.DefaultControllerConfig().Deadline; got < deadline {
		t.Errorf("the connection is reset after %s, before the deadline of %s", got, deadline)
	}
}
