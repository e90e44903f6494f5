package standalone

import (
	"errors"
	"net"
	"strconv"
	"syscall"
	"testing"
)

// Runs never share a port, and none is given out that somebody listens on.
func TestPorts(t *testing.T) {
	take := func(p *ports) int {
		t.Helper()
		port, err := p.take()
		if err != nil {
			t.Fatal(err)
		}
		return port
	}
	made := func() *ports {
		t.Setenv("TMPDIR", t.TempDir()) // runs need not share any directory
		return newPorts(0.5)
	}
	one, other, third := made(), made(), made()
	defer other.close()
	defer third.close()
	a, b := take(one), take(other)
	listener, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(b+1))
	if err == nil { // else somebody listens there already, which is as good
		defer listener.Close()
	}
	if c := take(third); a == b || c == a || c == b || c == b+1 {
		t.Errorf("gave out %d, %d and %d while somebody listens on %d", a, b, c, b+1)
	}
	one.close()
	if err := third.reserve(a); err != nil {
		t.Errorf("port %d was given back, and then: %v", a, err)
	}
	if err := third.reserve(b); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("port %d belongs to another run, and then: %v", b, err)
	}
}

func TestPortsRunOut(t *testing.T) {
	few := &ports{count: 3} // taking all ports would make the runs of concurrent tests fail
	defer few.close()
	var err error
	for range few.count + 1 {
		_, err = few.take()
	}
	if !errors.Is(err, errNoPort) {
		t.Errorf("all ports are given out, and then: %v", err)
	}
}
