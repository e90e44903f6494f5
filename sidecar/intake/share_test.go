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
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
)

func TestIdleConnectionsMakeRoomForNewOnes(t *testing.T) {
	entered, leave := make(chan struct{}), make(chan struct{})
	server, err := ListenUnix(filepath.Join(testkit.SocketDir(t), "s"), http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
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
