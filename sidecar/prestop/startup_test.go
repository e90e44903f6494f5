package prestop

import (
	"net"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
)

func TestAwaitSidecarEndsWhenItListensOrTheTimeIsUp(t *testing.T) {
	socket := filepath.Join(testkit.SocketDir(t), "s")
	testkit.Synctest(t, func(t *testing.T) {
		began := time.Now()
		if err := AwaitSidecar(t.Context(), socket); err == nil || time.Since(began) != startupTimeout {
			t.Errorf("without a sidecar: %v after %s, want an error after %s", err, time.Since(began), startupTimeout)
		}

		done := make(chan error, 1)
		go func() { done <- AwaitSidecar(t.Context(), socket) }()
		synctest.Wait()
		listener, err := net.Listen("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		if err := <-done; err != nil {
			t.Errorf("with a sidecar that starts late: %v", err)
		}
	})
}
