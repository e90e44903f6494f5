package standalone

import (
	"errors"
	"fmt"
	"net"
	"strconv"
)

// Ports of apps lie below those that Linux gives to outgoing connections, so that nobody takes one while its app starts again.
const (
	lowestPort  = 32_000
	highestPort = 32_767
	portCount   = highestPort - lowestPort + 1
)

// ports reserves the ports of a run's apps, also while an app does not listen. A reservation is a UDP
// socket with the port's number. It leaves the TCP port to the app, excludes the runs of every user
// whatever files they can see, and ends with the process.
type ports struct {
	next, count int
	held        []net.PacketConn
}

// newPorts begins at a place that random, in [0, 1), chooses.
func newPorts(random float64) *ports { return &ports{next: int(random * portCount), count: portCount} }

var errNoPort = fmt.Errorf("no port between %d and %d is free for an app", lowestPort, highestPort)

// take reserves a port on which nothing listens.
func (p *ports) take() (int, error) {
	for range p.count {
		port := lowestPort + p.next%p.count
		p.next++
		// The check binds the TCP port, so it must not precede the reservation: that could make the
		// app of another run fail to listen.
		if p.reserve(port) == nil && free(port) {
			return port, nil
		}
	}
	return 0, errNoPort
}

// reserve keeps other runs from a port until close.
func (p *ports) reserve(port int) error {
	socket, err := net.ListenPacket("udp4", net.JoinHostPort(loopback, strconv.Itoa(port)))
	if err == nil {
		p.held = append(p.held, socket)
	}
	return err
}

// close ends all reservations.
func (p *ports) close() {
	for _, socket := range p.held {
		socket.Close()
	}
}

func free(port int) bool {
	listener, err := net.Listen("tcp", net.JoinHostPort(loopback, strconv.Itoa(port)))
	return err == nil && listener.Close() == nil
}

// errPortTaken says that an app cannot be started yet.
var errPortTaken = errors.New("waits, and so do its jobs: another program listens on its port")
