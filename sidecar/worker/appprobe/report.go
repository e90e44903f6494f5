package appprobe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

const (
	reportTimeout  = time.Second
	maxReportBytes = 16 << 10
)

// report is one result of a readiness probe. Each travels on a connection of its own.
type report struct {
	Container string `json:"container"`
	// Failure is empty if the probe passed.
	Failure string `json:"failure,omitempty"`
}

// RunAndReport runs a readiness probe inside its container, sends the result to the sidecar at
// socket, and returns it. spec is a runtimeconfig.ContainerProbes in JSON, and command the command
// of an exec probe. A container without a readiness probe passes.
func (p Prober) RunAndReport(ctx context.Context, socket, spec string, command []string) (result error) {
	var probes runtimeconfig.ContainerProbes
	if err := json.Unmarshal([]byte(spec), &probes); err != nil {
		return fmt.Errorf("decoding the probe: %w", err)
	}
	message := report{Container: probes.Container}
	if probe := probes.Readiness; probe != nil {
		probe.Command = command
		if result = p.Run(ctx, probe); result != nil {
			message.Failure = fmt.Sprintf("%.1000s", result)
		}
	}
	// A sidecar that is restarting misses this report and gets the next one.
	if conn, err := net.DialTimeout("unix", socket, reportTimeout); err == nil {
		defer conn.Close()
		defer time.AfterFunc(reportTimeout, func() { conn.Close() }).Stop()
		_ = json.NewEncoder(conn).Encode(message)
		// The sidecar closes the connection once it has recorded the result. A result that is still
		// queued when the app restarts would count for the new process.
		_, _ = io.Copy(io.Discard, conn)
	}
	return result
}

// Serve records what RunAndReport sends to listener until ctx ends, and closes listener.
func (m *Monitor) Serve(ctx context.Context, listener net.Listener) error {
	defer listener.Close()
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	for {
		conn, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		} else if err != nil {
			return fmt.Errorf("accepting a probe result: %w", err)
		}
		m.receive(ctx, conn)
	}
}

func (m *Monitor) receive(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	defer time.AfterFunc(reportTimeout, func() { conn.Close() }).Stop()
	var message report
	if json.NewDecoder(io.LimitReader(conn, maxReportBytes)).Decode(&message) != nil {
		return
	}
	var result error
	if message.Failure != "" {
		result = errors.New(message.Failure)
	}
	for _, s := range m.states {
		if s.container == message.Container && s.probe.Kind == runtimeconfig.ProbeReported {
			m.record(ctx, s, result)
		}
	}
}
