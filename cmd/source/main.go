// Command source runs in the pod of a JobSource. It moves messages from a broker into a flow.
package main

import (
	"context"
	"flag"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/internal/app/source"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// heapLimit keeps the process below 64 MiB, of which the program's own pages are a part.
const heapLimit = 32 << 20

func main() {
	var place runtimeconfig.Place
	var level slog.Level
	flag.TextVar(&level, "log-level", slog.LevelInfo, "debug, info or error")
	flag.StringVar(&place.Root, "root", "", "outside a pod: the directory below which all paths lie")
	flag.StringVar(&place.Host, "host", "", "outside a pod: the address to listen on")
	flag.Parse()
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(heapLimit)
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400) // a heap of a few megabytes would be collected many times a second
	}
	log := logr.FromSlogHandler(slog.NewJSONHandler(os.Stderr, &slog.HandlerOptions{Level: level}))
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	err := source.Run(ctx, log, os.Getenv(runtimeconfig.EnvPodName), place)
	stop()
	if err != nil {
		log.Error(err, "The source ended")
		os.Exit(1)
	}
}
