package source

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
)

const (
	reportEvery = time.Second
	// grantLifetime is how long a pod stays active without its producer. It is shorter than the
	// keepalive with which the producer gives a silent pod up.
	grantLifetime = 8 * time.Second
)

// report keeps a report stream open until ctx ends.
func (l *Loop) report(ctx context.Context) {
	expiry := time.AfterFunc(grantLifetime, l.state.expireGrant)
	defer expiry.Stop()
	delays := backoff.Exponential{Initial: firstRetry, Max: reportEvery}
	var hint string
	for {
		producer := l.Producer
		producer.Address = cmp.Or(hint, producer.Address)
		var err error
		hint, err = l.exchange(ctx, producer, func() {
			delays.Reset()
			expiry.Reset(grantLifetime)
		})
		if ctx.Err() != nil {
			return
		}
		l.state.noteProducer(runtimeconfig.SourceProducerUnreachable, "no report reaches the flow's producer: "+status.Convert(err).Message())
		delays.Wait(ctx)
	}
}

// exchange trades reports for grants until the stream ends. If a standby refused the stream, hint is
// the address of the active producer.
func (l *Loop) exchange(ctx context.Context, producer transport.Peer, granted func()) (hint string, err error) {
	conn, err := producer.Connect()
	if err != nil {
		return "", err
	}
	defer conn.Close()
	stream, err := pb.NewSourcesClient(conn).Report(ctx)
	if err != nil {
		return "", err
	}
	address := producer.Address
	if remote, ok := peer.FromContext(stream.Context()); ok {
		address = remote.Addr.String() // the name also leads to standbys
	}
	for {
		report, decided := l.state.report()
		_ = stream.Send(report) // Recv returns the cause
		grant, err := stream.Recv()
		if err != nil {
			return transport.ActiveOf(stream), err
		}
		granted()
		l.state.noteGrant(grant, decided, address)
		if report.GetWait() && roomOf(grant) == 0 {
			continue // the producer has waited already
		}
		if !backoff.SleepOrWake(ctx, reportEvery, l.state.reportDue) {
			return "", ctx.Err()
		}
	}
}
