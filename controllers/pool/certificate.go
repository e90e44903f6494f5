package pool

import (
	"context"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/certs"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// ensureCertificate makes the certificate of the workers.
func (r *Reconciler) ensureCertificate(ctx context.Context, pool *v1alpha1.WorkerPool) (certs.Issued, error) {
	issued, err := r.Issuer.EnsureFor(ctx, pool, r.Recorder, certs.Serving{
		Namespace: pool.Namespace, Entry: runtimeconfig.WorkerName(pool.Name),
		Hosts: []string{runtimeconfig.WorkerHost(pool.Name, pool.Namespace)},
		Owner: controllerRef(pool), Inherited: r.Issuer.Keeper.For(pool.Spec.InheritedMetadata).Inherited,
	})
	if err == nil && issued.Missing == "" {
		r.Metrics.PoolCertificate(pool.Namespace, pool.Name, issued.Expires)
	}
	return issued, err
}
