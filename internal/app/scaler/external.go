package scaler

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/internal/app/scaler/aggregation"
	"github.com/workpulling/workpulling/internal/app/scaler/externalmetrics"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
)

// placeEvery is how often it is looked whose the APIService is, placeLimit how long that may take.
const placeEvery, placeLimit = 10 * time.Second, 10 * time.Second

// external serves external metrics.
type external struct {
	part
	options Options
	source  autoscale.Source
	clock   clock.WithTicker
	log     logr.Logger
}

// run serves once the place is not somebody else's, until ctx ends. It is an error when somebody takes the place: a process that starts anew
// waits for it again, and serves whatever else there is meanwhile.
func (e *external) run(ctx context.Context) error {
	config, err := e.options.client()
	if err != nil {
		return fmt.Errorf("finding the API server: %w", err)
	}
	direct, err := client.New(config, client.Options{Scheme: runtime.NewScheme()})
	if err != nil {
		return fmt.Errorf("making a client: %w", err)
	}
	registration := aggregation.Registration{
		Client: direct, Service: types.NamespacedName{Namespace: e.options.Namespace, Name: e.options.Service},
	}
	if !e.awaitPlace(ctx, registration.Place) {
		return nil // it was told to end
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return e.serve(ctx, config) })
	group.Go(func() error { return e.guardPlace(ctx, registration.Place) })
	return group.Wait()
}

func (e *external) serve(ctx context.Context, config *rest.Config) error {
	options := externalmetrics.Options{
		Address: e.options.ExternalMetricsAddress, CertFile: e.options.file("tls.crt"), KeyFile: e.options.file("tls.key"),
		Kubeconfig: e.options.Kubeconfig, Client: config, Serving: func() { e.become(serving, nil) },
	}
	return externalmetrics.Serve(ctx, options, &externalmetrics.Provider{Source: e.source, Clock: e.clock})
}

// awaitPlace waits until the place is free or ours, and returns false where ctx ends before. It says once why it waits.
func (e *external) awaitPlace(ctx context.Context, look func(context.Context) (aggregation.Place, error)) bool {
	ticker := e.clock.NewTicker(placeEvery)
	defer ticker.Stop()
	said := ""
	for {
		err := limited(ctx, look)
		if err == nil {
			return true
		}
		e.become(refusing, err)
		if err.Error() != said {
			said = err.Error()
			e.log.Error(err, "Serving no external metrics")
		}
		select {
		case <-ctx.Done():
			return false
		case <-ticker.C():
		}
	}
}

// guardPlace returns an error when somebody else has the place. An API server that does not answer says nothing.
func (e *external) guardPlace(ctx context.Context, look func(context.Context) (aggregation.Place, error)) error {
	ticker := e.clock.NewTicker(placeEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C():
		}
		err := limited(ctx, look)
		if foreign := (*aggregation.ForeignError)(nil); errors.As(err, &foreign) {
			return fmt.Errorf("starting anew: %w", err)
		}
	}
}

// limited looks, and returns why the place cannot be taken.
func limited(ctx context.Context, look func(context.Context) (aggregation.Place, error)) error {
	ctx, cancel := context.WithTimeout(ctx, placeLimit)
	defer cancel()
	_, err := look(ctx)
	return err
}
