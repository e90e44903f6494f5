package intake

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/process/heap"
	"github.com/workpulling/workpulling/internal/testkit"
)

// One address has its share of connections and no more; another has its own, and what is closed can be had again.
func TestOneAddressHasItsShareOfConnections(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	listener := heap.NewListener(inner, 2)
	accepted := make(chan net.Conn, 10)
	go func() {
		defer close(accepted)
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			accepted <- conn
		}
	}()
	t.Cleanup(func() {
		_ = listener.Close()
		for conn := range accepted {
			_ = conn.Close()
		}
	})
	dial := func(from string) net.Conn {
		t.Helper()
		conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).Dial("tcp", inner.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	for range 2 {
		dial("127.0.0.2")
	}
	first := <-accepted
	defer func() { _ = (<-accepted).Close() }()
	if _, err := dial("127.0.0.2").Read(make([]byte, 1)); !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
		t.Error("a third connection of one address was not ended")
	}
	dial("127.0.0.3")
	if other := <-accepted; other.RemoteAddr().(*net.TCPAddr).IP.String() == "127.0.0.3" {
		_ = other.Close()
	}
	_, _ = first.Close(), first.Close() // the second counts for nothing
	testkit.Eventually(t, "there is room again", func() bool {
		conn := dial("127.0.0.2")
		select {
		case got := <-accepted:
			_ = got.Close()
			return true
		default:
			_ = conn.Close()
			return false
		}
	})
}

func TestIdleConnectionsMakeRoomForNewOnes(t *testing.T) {
	entered, leave := make(chan struct{}), make(chan struct{})
	server, err := ListenUnix(filepath.Join(t.TempDir(), "s"), http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/busy" {
			close(entered)
			<-leave
		}
	}))
	if err != nil {
		t.Fatal(err)
	}
	var full atomic.Bool
	server.BoundConnections(128<<10, func() { full.Store(true) }) // two connections
	var running sync.WaitGroup
	running.Go(func() { _ = server.Run(t.Context()) })
	t.Cleanup(running.Wait)
	ask := func(path string) *bufio.Reader {
		conn, err := net.Dial("unix", server.Address())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		_ = conn.SetDeadline(time.Now().Add(idleTimeout / 2))
		fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: x\r\n\r\n", path)
		return bufio.NewReader(conn)
	}
	answered := func(conn *bufio.Reader) bool {
		response, err := http.ReadResponse(conn, nil)
		return err == nil && response.Body.Close() == nil
	}
	busy := ask("/busy")
	<-entered
	idle := ask("/")
	if !answered(idle) || !answered(ask("/")) {
		t.Error("a new connection got no answer")
	}
	if _, err := idle.ReadByte(); !errors.Is(err, io.EOF) || !full.Load() {
		t.Errorf("the idle connection: %v, counted: %t", err, full.Load())
	}
	if close(leave); !answered(busy) {
		t.Error("the busy connection got no answer")
	}
}
