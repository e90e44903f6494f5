package operator

import (
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/controllers/certs"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/internal/app/scaler/aggregation"
)

// The rights that a scaler needs are no markers, since most installations have none: config/scaler and the chart add them, by the names of
// the Secret and the APIService.

// Scaler is what the operator does for the process through which autoscalers read our numbers.
type Scaler struct {
	// Service is the name of its Service, in the operator's namespace; empty means that there is none, and that no certificate is made.
	Service string
	// Secret is the name of the Secret of its certificate ("workpulling-scaler-tls"). The leader makes it.
	Secret string
	// ServiceAccount is the one whose pods, in the operator's namespace, may follow the numbers for autoscalers on the port for reports; empty
	// means nobody.
	ServiceAccount string
	// ExternalMetrics keeps the CA bundle of the APIService of external metrics right, where that names Service.
	ExternalMetrics bool
}

func (s Scaler) validate() error {
	switch {
	case s.Service != "" && s.Secret == "":
		return errors.New("--scaler-service needs --scaler-secret: the name of the Secret of its certificate")
	case s.ExternalMetrics && s.Service == "":
		return errors.New("--scaler-external-metrics needs --scaler-service: the Service that the APIService names")
	}
	return nil
}

// addScaler keeps the certificate of the scaler, which a rotation of the authority waits for.
func (o *Operator) addScaler(direct client.Client, options Options, rotation *certs.Rotation) error {
	if options.Scaler.Service == "" {
		return nil
	}
	registration := aggregation.Registration{Client: direct, Service: types.NamespacedName{Namespace: options.Namespace, Name: options.Scaler.Service}}
	rotation.Separate = &certs.Separate{
		Authority: o.Authority, Keeper: children.Keeper{Client: direct, Live: direct, Inherited: options.InheritedMetadata},
		Secret: types.NamespacedName{Namespace: options.Namespace, Name: options.Scaler.Secret},
		Hosts:  []string{options.Scaler.Service + "." + options.Namespace + ".svc"},
		Clock:  clock.RealClock{}, Log: o.manager.GetLogger().WithName("scaler"),
	}
	if options.Scaler.ExternalMetrics {
		rotation.Separate.Trust = registration.Trust
	}
	if err := o.manager.Add(rotation.Separate); err != nil {
		return fmt.Errorf("adding the certificate of the scaler: %w", err)
	}
	return nil
}
