package transport

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"time"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// dialStagger is how long a dial may take before the next address is tried in parallel.
const dialStagger = 200 * time.Millisecond

// dialAny connects to the first address of a name that answers. A flow has one per producer, and a
// dead one delays a worker by dialStagger at most.
func dialAny(ctx context.Context, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, fmt.Errorf("dialling %s: %w", address, err)
	}
	if net.ParseIP(host) != nil {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	hosts, err := hostsToDial(ctx, host, net.DefaultResolver.LookupHost)
	if err != nil {
		return nil, fmt.Errorf("dialling %s: %w", address, err)
	}
	return dialFirst(ctx, hosts, func(ctx context.Context, host string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(host, port))
	})
}

// hostsToDial returns the addresses of a name in random order, to spread the workers. A flow's stable
// name comes last: after the producer has moved, DNS caches have its old address or none.
func hostsToDial(ctx context.Context, name string, lookUp func(context.Context, string) ([]string, error)) ([]string, error) {
	hosts, err := lookUp(ctx, name)
	rand.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	if stable, ok := runtimeconfig.StableProducerHost(name); ok {
		return append(hosts, stable), nil
	}
	return hosts, err
}

// dialFirst returns the first connection to any of hosts. It starts the dials in order, each after
// dialStagger or a failure, and closes the connections that succeed too late.
func dialFirst(ctx context.Context, hosts []string, dial func(context.Context, string) (net.Conn, error)) (net.Conn, error) {
	type result struct {
		conn net.Conn
		err  error
	}
	ctx, cancel := context.WithCancel(ctx)
	results := make(chan result, len(hosts))
	timer := time.NewTimer(0)
	defer timer.Stop()
	next, inFlight := 0, 0
	var errs []error
	defer func() {
		cancel()
		abandoned := inFlight
		go func() {
			for range abandoned {
				if late := <-results; late.conn != nil {
					late.conn.Close()
				}
			}
		}()
	}()
	for next < len(hosts) || inFlight > 0 {
		select {
		case <-timer.C:
			if next < len(hosts) {
				host := hosts[next]
				next++
				inFlight++
				go func() {
					conn, err := dial(ctx, host)
					results <- result{conn, err}
				}()
				timer.Reset(dialStagger)
			}
		case r := <-results:
			inFlight--
			if r.err == nil {
				return r.conn, nil
			}
			errs = append(errs, r.err)
			timer.Reset(0)
		case <-ctx.Done():
			return nil, errors.Join(append(errs, ctx.Err())...)
		}
	}
	return nil, errors.Join(append(errs, fmt.Errorf("none of %d addresses answers", len(hosts)))...)
}
