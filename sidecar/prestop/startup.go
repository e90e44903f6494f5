package prestop

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/workpulling/workpulling/internal/base/backoff"
)

// startupTimeout is as long as the startup probe of the runtime's other containers allows.
const startupTimeout = 2 * time.Minute

// AwaitSidecar returns when the sidecar listens on its drain socket, which it opens after the
// sockets of the app. It fails after startupTimeout, and the kubelet then restarts the sidecar.
func AwaitSidecar(ctx context.Context, socket string) error {
	ctx, cancel := context.WithTimeout(ctx, startupTimeout)
	defer cancel()
	for {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
		if err == nil {
			return conn.Close()
		}
		if !backoff.Sleep(ctx, retryEvery) {
			return fmt.Errorf("waiting for the sidecar to listen: %w", err)
		}
	}
}
