package main

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metrics "k8s.io/metrics/pkg/apis/external_metrics/v1beta1"

	keda "github.com/workpulling/workpulling/internal/app/scaler/kedascaler/externalscaler"
	"github.com/workpulling/workpulling/test/harness"
)

// startAdapter serves the external metrics API. A cluster has only one provider, so this one serves
// all systems, and asks Workpulling's scaler as KEDA's adapter would.
func (b *bench) startAdapter(ctx context.Context) error {
	listener, err := b.listen(ctx)
	if err != nil {
		return err
	}
	version := metrics.SchemeGroupVersion.String()
	routes := http.NewServeMux()
	routes.HandleFunc("GET /apis/"+version, func(w http.ResponseWriter, _ *http.Request) {
		respond(w, metav1.APIResourceList{
			APIVersion: "v1", Kind: "APIResourceList", GroupVersion: version,
			APIResources: []metav1.APIResource{{Name: "jobs", Namespaced: true, Kind: "ExternalMetricValueList", Verbs: []string{"get"}}},
		})
	})
	routes.HandleFunc("GET /apis/"+version+"/namespaces/{system}/jobs", func(w http.ResponseWriter, r *http.Request) {
		value, err := b.metric(r.Context(), r.PathValue("system"))
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		respond(w, metrics.ExternalMetricValueList{
			APIVersion: version, Kind: "ExternalMetricValueList",
			Items: []metrics.ExternalMetricValue{{MetricName: "jobs", Timestamp: metav1.Now(), Value: *resource.NewQuantity(value, resource.DecimalSI)}},
		})
	})
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: routes}}
	server.StartTLS()
	b.cleanups = append(b.cleanups, server.Close)
	text, err := render("adapter", listener.Addr().(*net.TCPAddr))
	if err != nil {
		return err
	}
	if err := b.kubectl.Apply(ctx, text); err != nil {
		return err
	}
	return b.kubectl.Do(ctx, "wait", "apiservice/v1beta1.external.metrics.k8s.io", "--for=condition=Available", "--timeout=2m")
}

func respond[T any](w http.ResponseWriter, body T) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(body) // the HPA reports a broken response
}

// metric is the number of workers that a system wants.
func (b *bench) metric(ctx context.Context, name string) (int64, error) {
	var kind string
	var unfinished int
	b.recorder.with(name, func(h *history, _ time.Duration) { kind, unfinished = h.System.Kind, h.unfinished() })
	if kind != kindPool {
		return int64(unfinished), nil
	}
	response, err := b.scaler.GetMetrics(ctx, &keda.GetMetricsRequest{
		ScaledObjectRef: &keda.ScaledObjectRef{Namespace: name, ScalerMetadata: map[string]string{"pool": "workers"}},
		MetricName:      "workpulling-pool-workers-desired",
	})
	if err != nil {
		return 0, err
	}
	return response.GetMetricValues()[0].GetValue(), nil
}

func (b *bench) connectScaler(ctx context.Context, s system) error {
	ip, config, err := b.service(ctx, s, harness.SystemNamespace, "workpulling-scaler")
	if err != nil {
		return err
	}
	conn, err := grpc.NewClient(net.JoinHostPort(ip, "9444"), grpc.WithTransportCredentials(credentials.NewTLS(config)), grpc.WithNoProxy())
	if err != nil {
		return err
	}
	b.cleanups = append(b.cleanups, func() { _ = conn.Close() })
	b.scaler = keda.NewExternalScalerClient(conn)
	return nil
}
