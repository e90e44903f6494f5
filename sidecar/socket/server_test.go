package socket

import (
	"context"
	"path/filepath"
	"testing"

	"google.golang.org/grpc"

	"github.com/workpulling/workpulling/internal/testkit"
)

func TestAStopBeforeServingIsNoFailure(t *testing.T) {
	server, err := Serve(filepath.Join(testkit.SocketDir(t), "s"), 1<<10, func(grpc.ServiceRegistrar) {})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	server.grpc.Stop() // as the end of ctx does if it is faster than Run
	if err := server.Run(ctx, 0); err != nil {
		t.Error(err)
	}
}
