package flowstats

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/testkit"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// channelStream is a producer's stream that ends with its channel.
type channelStream struct {
	grpc.ServerStream
	reports <-chan *protocolv1.FlowStats
}

func (channelStream) Context() context.Context            { return context.Background() }
func (channelStream) Send(*protocolv1.FlowStatsAck) error { return nil }

func (s channelStream) Recv() (*protocolv1.FlowStats, error) {
	if report, ok := <-s.reports; ok {
		return report, nil
	}
	return nil, io.EOF
}

func TestAPodIsConnectedUntilItsLastStreamEnds(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		s := &Server{Registry: NewRegistry(clock.RealClock{}, time.Second), Identify: func(context.Context) (Producer, error) {
			return Producer{Namespace: "media", Flow: "thumbnails", PodUID: "uid-1"}, nil
		}}
		streams := []chan *protocolv1.FlowStats{make(chan *protocolv1.FlowStats), make(chan *protocolv1.FlowStats)}
		for _, reports := range streams {
			go func() { _ = s.Report(channelStream{reports: reports}) }()
			reports <- &protocolv1.FlowStats{Namespace: "media", Flow: "thumbnails", PodUid: "uid-1"}
			synctest.Wait()
		}
		for i, want := range []bool{true, false} {
			close(streams[i])
			synctest.Wait()
			if got, _ := s.Registry.Published(types.NamespacedName{Namespace: "media", Name: "thumbnails"}); got.Connected != want {
				t.Errorf("connected after %d of 2 streams have ended: %v", i+1, got.Connected)
			}
		}
	})
}
