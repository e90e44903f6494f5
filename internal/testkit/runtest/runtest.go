// Package runtest connects tests to a `workpulling run` that testkit.Spawn has started.
package runtest

import (
	"context"
	"net"
	"net/http"
	"path/filepath"
)

// Socket returns the path of the intake's socket in a data directory.
func Socket(data string) string { return filepath.Join(data, "run", "intake.sock") }

// Intake returns a client of that socket. It keeps no connection, so it also reaches the next run.
func Intake(data string) *http.Client {
	return &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", Socket(data))
		},
	}}
}
