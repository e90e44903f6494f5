// Package source is the program in the pod of a JobSource. It is the only package that links the
// adapters, and with them the brokers' clients.
package source

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"golang.org/x/sync/errgroup"

	"github.com/workpulling/workpulling/internal/process/health"
	"github.com/workpulling/workpulling/internal/process/servermetrics"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/sidecar/config"
)

const configPoll = 2 * time.Second

// Options say where a source finds its files, and who it is.
type Options struct {
	Log               logr.Logger
	Pod               string
	SecretDir, TLSDir string
	CAFile, TokenFile string
	// Consumer, if set, is newer than the document's UsedConsumer. OnConsumer is source.Options'.
	Consumer   source.Consumer
	OnConsumer func(source.Consumer)
}

// NewLoop returns the loop for one version of a source's document.
func NewLoop(options Options, document config.Document[runtimeconfig.Source]) *source.Loop {
	d := document.Value
	return source.New(source.Options{
		Name: d.Name, Pod: options.Pod, ConfigHash: document.Hash, Suspended: d.Suspended, Open: adapterOf(d), Log: options.Log,
		DefaultContentType: d.DefaultContentType,
		Consumer:           cmp.Or(options.Consumer, source.Consumer{Name: d.UsedConsumer}), OnConsumer: options.OnConsumer,
		Files: source.Files{
			SecretDir: options.SecretDir, TLSDir: options.TLSDir,
			CredentialsSecret: d.CredentialsSecret, CASecret: d.CASecret, ClientSecret: d.ClientSecret,
		},
		Producer: transport.Peer{Address: d.ProducerAddress, TLS: transport.ClientTLS(options.CAFile, d.ProducerHost), TokenFile: options.TokenFile},
	})
}

// Run runs the source of a pod until ctx ends. Its probes pass whatever the broker and the producer
// do, because a restart would not help.
func Run(ctx context.Context, log logr.Logger, pod string, place runtimeconfig.Place) error {
	file := place.Path(runtimeconfig.ConfigFile)
	first, err := config.Read[runtimeconfig.Source](file)
	if err != nil {
		return err
	}
	options := Options{
		Log: log, Pod: pod, SecretDir: place.Path(runtimeconfig.SourceSecretDir), TLSDir: place.Path(runtimeconfig.SourceTLSDir),
		CAFile: place.Path(runtimeconfig.CAFile), TokenFile: place.Path(runtimeconfig.TokenFile),
	}
	var loop atomic.Pointer[source.Loop]
	loop.Store(NewLoop(options, first))
	registry := prometheus.NewRegistry()
	registry.MustRegister(source.Collector(func() *pb.SourceStatus { return loop.Load().Status() }),
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))

	parts, ctx := errgroup.WithContext(ctx)
	parts.Go(func() error { return health.Serve(ctx, place.Address(runtimeconfig.PortHealth), health.Checks{}) })
	parts.Go(func() error {
		return health.ServeHTTP(ctx, place.Address(runtimeconfig.PortMetrics), servermetrics.Handler(registry))
	})
	stop := start(ctx, loop.Load())
	config.Watch(ctx, log.WithName("config"), file, first, configPoll, func(next config.Document[runtimeconfig.Source]) {
		stop()
		options.Consumer = loop.Load().UsedConsumer()
		loop.Store(NewLoop(options, next))
		stop = start(ctx, loop.Load())
	})
	stop()
	return parts.Wait()
}

// start runs a loop, and returns a function that ends it and waits for it.
func start(ctx context.Context, loop *source.Loop) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		loop.Run(ctx)
	}()
	return func() {
		cancel()
		<-done
	}
}
