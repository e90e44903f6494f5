package operator

import (
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"

	"github.com/workpulling/workpulling/controllers/certs"
	"github.com/workpulling/workpulling/controllers/children"
)

// addBundlePublisher keeps the CA bundle in namespaces that need it and have no flow or pool.
func (o *Operator) addBundlePublisher(issuer *certs.Issuer, direct client.Client, options Options, control controller.Options) error {
	issuer.Subscribers = &certs.Subscribers{
		Cache: o.manager.GetCache(), Home: options.Namespace, Watched: options.WatchNamespaces, Confined: options.Confined,
	}
	publisher := &certs.Publisher{Issuer: issuer, Direct: direct, Recorder: o.manager.GetEventRecorder(children.ManagedBy)}
	return publisher.SetupWithManager(o.manager, control)
}
