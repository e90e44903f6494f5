//go:build integration

package scale

import (
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/internal/kube/podhealth"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/integration/environment"
	"github.com/workpulling/workpulling/test/internal/fakeworker"
)

// The pace of a producer's sidecar.
const (
	reportEvery   = time.Second
	reportAtLeast = 5 * time.Second
	retryFirst    = 250 * time.Millisecond
	retryLast     = 5 * time.Second
)

// producers report for all flows. Their flows are idle.
type producers struct {
	t       testing.TB
	client  client.Client
	reader  client.Reader
	sites   *sidecars
	address string // of the operator
}

// producer is that of one flow.
type producer struct {
	*producers
	flow types.NamespacedName
	uid  types.UID
	pool types.NamespacedName
}

// start has something report for a flow, whose workers are those of a pool, until the test ends.
func (p *producers) start(flow types.NamespacedName, uid types.UID, pool types.NamespacedName) {
	one := &producer{producers: p, flow: flow, uid: uid, pool: pool}
	ctx, stop := context.WithCancel(context.Background())
	var reporting sync.WaitGroup
	reporting.Go(func() { one.report(ctx) })
	p.t.Cleanup(func() {
		stop()
		reporting.Wait()
	})
}

func (p *producer) report(ctx context.Context) {
	wait := retryFirst
	for ctx.Err() == nil {
		began := time.Now()
		_ = p.session(ctx) // it breaks when the operator ends, and cannot begin before there is a pod
		if time.Since(began) > retryLast {
			wait = retryFirst
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Duration(float64(wait) * (0.75 + rand.Float64()/2))):
		}
		wait = min(2*wait, retryLast)
	}
}

func (p *producer) session(ctx context.Context) error {
	var pod corev1.Pod
	if err := p.reader.Get(ctx, types.NamespacedName{Namespace: p.flow.Namespace, Name: runtimeconfig.ProducerName(p.flow.Name) + "-0"}, &pod); err != nil {
		return err
	}
	if !podhealth.IsReady(&pod) {
		return errors.New("the pod is not ready")
	}
	stream, conn, err := p.connect(ctx, &pod)
	if err != nil {
		return err
	}
	defer conn.Close()
	// A sidecar checks for changes at each tick. This reports at the same ticks and sleeps through
	// the others, because a real producer's CPU is on another machine.
	changed := p.sites.changes(p.pool)
	for began := time.Now(); ; {
		report, err := p.describe(ctx, &pod)
		if err != nil {
			return err
		}
		if err := stream.Send(report); err != nil {
			return err
		}
		if _, err := stream.Recv(); err != nil {
			return err
		}
		select {
		case <-stream.Context().Done():
			return stream.Context().Err()
		case <-time.After(reportAtLeast):
		case <-changed:
			<-time.After(reportEvery - time.Since(began)%reportEvery)
		}
		select {
		case <-changed: // the next report has these changes too
		default:
		}
	}
}

func (p *producer) connect(ctx context.Context, pod *corev1.Pod) (protocolv1.FlowStatsCollector_ReportClient, *grpc.ClientConn, error) {
	roots, err := fakeworker.OperatorRoots(ctx, p.reader, p.flow.Namespace)
	if err != nil {
		return nil, nil, err
	}
	token, err := environment.RequestToken(ctx, p.client, pod.Namespace, pod.Spec.ServiceAccountName, authenticationv1.TokenRequestSpec{
		Audiences: []string{runtimeconfig.TokenAudience}, ExpirationSeconds: ptr.To[int64](3600),
		BoundObjectRef: &authenticationv1.BoundObjectReference{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID},
	})
	if err != nil {
		return nil, nil, err
	}
	secure := credentials.NewTLS(&tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots, ServerName: operatorHost})
	// As in a sidecar, the window is static. A dynamic one costs a ping for each acknowledgement.
	conn, err := grpc.NewClient(p.address, grpc.WithTransportCredentials(secure), grpc.WithStaticStreamWindowSize(64<<10))
	if err != nil {
		return nil, nil, err
	}
	stream, err := protocolv1.NewFlowStatsCollectorClient(conn).Report(metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token))
	if err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	return stream, conn, nil
}

func (p *producer) describe(ctx context.Context, pod *corev1.Pod) (*protocolv1.FlowStats, error) {
	var config corev1.ConfigMap
	if err := p.reader.Get(ctx, types.NamespacedName{Namespace: p.flow.Namespace, Name: runtimeconfig.ProducerName(p.flow.Name)}, &config, client.UnsafeDisableDeepCopy); err != nil {
		return nil, err
	}
	return &protocolv1.FlowStats{
		Namespace: p.flow.Namespace, Flow: p.flow.Name, FlowUid: string(p.uid), PodUid: string(pod.UID), PodName: pod.Name,
		State: "Running", Epoch: 1, QueueAvailable: true, QueueFormat: 1, ConfigHash: runtimeconfig.Hash([]byte(config.Data["config.json"])),
		Level: protocol.Level, Workers: p.sites.bound(p.pool),
	}, nil
}
