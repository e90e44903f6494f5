package ours

import (
	"context"
	"io"
	"log/slog"
	"os"

	"github.com/workpulling/workpulling"
)

// historyMode measures spec.history in the rows sidecars-grpc and sidecars-tasks. With any value, each job
// logs ten lines. With "Enabled", the flow also keeps logs and inputs.
var historyMode = os.Getenv("WORKPULLING_BENCH_HISTORY")

func withTenLines(handler workpulling.Handler) workpulling.Handler {
	logger := slog.New(workpulling.LogHandler(io.Discard, func(w io.Writer) slog.Handler { return slog.NewTextHandler(w, nil) }))
	return func(ctx context.Context, d workpulling.Delivery) error {
		for step := range 10 {
			logger.InfoContext(ctx, "working", "step", step)
		}
		return handler(ctx, d)
	}
}
