package handler

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/workpulling/workpulling/internal/base/backoff"
)

const (
	probeStart   = 50 * time.Millisecond  // until the app first listens, because the wait adds to the pod's start
	probeFast    = 250 * time.Millisecond // while the app does not listen, or a restart of it must not be missed
	probeSlow    = 2 * time.Second        // while it does
	probeTimeout = time.Second
)

// Sight is what a look at the app's port has shown.
type Sight struct {
	// Ready says that the app answers its port.
	Ready bool
	// Replaced says that nobody listened there before: the process that answers is not one that answered earlier. A port that was merely
	// slow does not show that, nor does another port.
	Replaced bool
}

// Probe reports whether the app answers its port, at the first look and at every change, until ctx ends. poke makes it look at
// once; a failed dial pokes it. While hurry says so it looks often, so that no restart of the app is missed; it may be nil. A target
// without a port is not looked at.
func Probe(ctx context.Context, target func() Target, poke <-chan struct{}, hurry func() bool, report func(Sight)) {
	dialer := &net.Dialer{Timeout: probeTimeout}
	known, ready, refused, address := false, false, false, ""
	retry := probeStart
	for {
		where := target()
		if where.Port == 0 {
			known = false
			if !backoff.SleepOrWake(ctx, probeSlow, poke) {
				return
			}
			continue
		}
		if now := where.Address(); now != address {
			address, refused = now, false
		}
		err := look(ctx, dialer, address)
		if ctx.Err() != nil {
			return
		}
		// A listener that closes during the handshake resets the connection instead of refusing it.
		refused = refused || errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET)
		if now := err == nil; !known || now != ready {
			known, ready = true, now
			report(Sight{Ready: ready, Replaced: ready && refused})
			refused = refused && !ready
		}
		if ready {
			retry = probeFast
		}
		wait := probeSlow
		if !ready || hurry != nil && hurry() {
			wait = retry
		}
		if !backoff.SleepOrWake(ctx, wait, poke) {
			return
		}
	}
}

func look(ctx context.Context, dialer *net.Dialer, address string) error {
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}
