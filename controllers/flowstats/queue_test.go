package flowstats

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/workpulling/workpulling/api/v1alpha1"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/test/builders"
)

// scriptedStream sends reports and records the watermark of each answer.
type scriptedStream struct {
	grpc.ServerStream
	reports    []*protocolv1.FlowStats
	watermarks []string
}

func (s *scriptedStream) Context() context.Context { return context.Background() }

func (s *scriptedStream) Recv() (*protocolv1.FlowStats, error) {
	if len(s.watermarks) == len(s.reports) {
		return nil, io.EOF
	}
	next := s.reports[len(s.watermarks)]
	next.Namespace, next.Flow = "shop", "orders"
	return next, nil
}

func (s *scriptedStream) Send(ack *protocolv1.FlowStatsAck) error {
	s.watermarks = append(s.watermarks, ack.Watermark)
	return nil
}

func TestFirstReportOfEachSessionGetsTheWatermark(t *testing.T) {
	scheme := runtime.NewScheme()
	if err := v1alpha1.AddToScheme(scheme); err != nil {
		t.Fatal(err)
	}
	stored := builders.MakeFlow("orders", "shop").Obj()
	stored.Status.Queue = &v1alpha1.QueueStatus{ID: "q", Watermark: "mark"}
	server := &Server{
		Registry: NewRegistry(clock.RealClock{}, time.Second), Flows: fake.NewClientBuilder().WithScheme(scheme).WithObjects(stored).Build(),
		Identify: func(context.Context) (Producer, error) { return Producer{Namespace: "shop", Flow: "orders"}, nil },
	}
	stream := &scriptedStream{reports: []*protocolv1.FlowStats{
		{Session: "a", QueueId: "q"}, {Session: "a", QueueId: "q"}, {Session: "b", QueueId: "q"}, {Session: "c", QueueId: "another"},
	}}
	if err := server.Report(stream); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"mark", "", "mark", ""}, stream.watermarks); diff != "" {
		t.Errorf("watermarks (-want +got):\n%s", diff)
	}
}

func TestWhichReportsArePublished(t *testing.T) {
	for name, tc := range map[string]struct {
		next *protocolv1.FlowStats
		want bool
	}{
		"only the watermark moved":  {&protocolv1.FlowStats{PodUid: "a", Epoch: 5, Watermark: "new"}, false},
		"an older writer failed":    {&protocolv1.FlowStats{PodUid: "b", Epoch: 2, State: "Failed", FailureCode: "fenced"}, false},
		"the epoch regressed":       {&protocolv1.FlowStats{PodUid: "b", Epoch: 2, State: "Failed", FailureCode: "regressed"}, true},
		"another queue was adopted": {&protocolv1.FlowStats{PodUid: "b", Epoch: 2, Shared: true, QueueId: "another"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			registry, key := NewRegistry(clock.RealClock{}, 0), types.NamespacedName{Name: "orders"}
			registry.Accept(key, &protocolv1.FlowStats{PodUid: "a", Epoch: 5})
			registry.Accept(key, tc.next)
			if got, _ := registry.Published(key); (got.Stats == tc.next) != tc.want {
				t.Errorf("published %v", got.Stats)
			}
		})
	}
}
