package endpoint

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/metadata"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/runtime/delivery"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/traffic"
)

// A caller that gave up during a slow upload would send its job again, behind the first copy. Only the
// producer can tell that the upload goes on, because buffers on the way take the client's bytes early.
// It says so with an upload notice, which is a batch without messages.

// uploadNoticesKey is the metadata key with which a Produce stream asks for upload notices.
const uploadNoticesKey = "workpulling-upload-notices"

// noticeStream is the producer's side of a Produce stream that may send upload notices.
type noticeStream struct {
	pb.WorkPulling_ProduceServer
	meter   *traffic.Meter
	sending sync.Mutex
	// bytesAtLastFrame is how many bytes had arrived when the last frame was complete.
	bytesAtLastFrame atomic.Int64
}

// withUploadNotices sends notices on a stream until it ends, if its client has asked for them.
func withUploadNotices(stream pb.WorkPulling_ProduceServer, c clock.Clock) pb.WorkPulling_ProduceServer {
	ctx := stream.Context()
	if len(metadata.ValueFromIncomingContext(ctx, uploadNoticesKey)) == 0 {
		return stream
	}
	s := &noticeStream{WorkPulling_ProduceServer: stream, meter: traffic.Of(ctx)}
	go s.meter.Watch(ctx, c, func(sample traffic.Sample) {
		if sample.Received && s.meter.BytesRead()-s.bytesAtLastFrame.Load() > traffic.NoiseBytes {
			_ = s.Send(&pb.GrantFrame{Message: &pb.GrantFrame_Batch{Batch: &pb.GrantBatch{}}}) // Recv reports a broken stream
		}
	})
	return s
}

func (s *noticeStream) Send(frame *pb.GrantFrame) error {
	s.sending.Lock()
	defer s.sending.Unlock()
	return s.WorkPulling_ProduceServer.Send(frame)
}

func (s *noticeStream) Recv() (*pb.ProducerFrame, error) {
	frame, err := s.WorkPulling_ProduceServer.Recv()
	s.bytesAtLastFrame.Store(s.meter.BytesRead())
	return frame, err
}

func askForUploadNotices(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, uploadNoticesKey, "true")
}

const (
	// maxNoticeGap is the most time that one notice accounts for. Bytes arrive in bursts, but gRPC's
	// keepalive allows no longer gap.
	maxNoticeGap = 10 * time.Second
	// lateAnswer is longer than a commit takes, so that the waits are exact on a fast network.
	lateAnswer = time.Second
)

// uploadTime is how long the network has held a Client's jobs up. The submitter's clock leaves it out.
type uploadTime struct {
	// answered has led to an answer. pending has not yet, and is lost if the stream breaks, or callers
	// would wait for ever on a network that cuts every stream before a job has arrived.
	answered, pending time.Duration
	noticeAt          delivery.Now
}

// notice takes an upload notice. sentAt is when the oldest job without an answer was sent.
func (u *uploadTime) notice(now, sentAt delivery.Now) {
	u.pending += min(now-u.noticeAt, now-sentAt, maxNoticeGap)
	u.noticeAt = now
}

// answer takes the answer to a job that was sent at sentAt. A late one counts as a notice too, because
// TLS hides the progress within a small frame.
func (u *uploadTime) answer(now, sentAt delivery.Now) {
	if now-sentAt > lateAnswer {
		u.notice(now, sentAt)
	}
	u.answered, u.pending = u.total(), 0
}

// active reports whether an upload has made progress lately.
func (u *uploadTime) active(now delivery.Now) bool {
	return u.noticeAt > 0 && now-u.noticeAt < maxNoticeGap
}

func (u *uploadTime) streamEnded()         { u.pending = 0 }
func (u *uploadTime) total() time.Duration { return u.answered + u.pending }
