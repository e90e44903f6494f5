package producer

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/jobs"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
)

// A report is sent every reportEvery if it has changed, and at once when jobs begin to wait. An
// unchanged one is repeated after reportAtLeast, so that the operator does not consider it stale
// (flowstats.FreshFor).
const (
	reportEvery      = time.Second
	reportAtLeast    = 5 * time.Second
	reportSendLimit  = 10 * time.Second
	reportRetryFirst = time.Second
	reportRetryLast  = 10 * time.Second
)

// leaderSearch is how long one session redials, about once a second, to reach the operator's
// leader. The Service routes to any replica, even one on a lost node, but only the leader listens.
// With one dial per session, a flow could go unreported for a minute.
const leaderSearch = 8 * time.Second

// operatorAlarm is how long the operator may be unreachable before the status says so. A restart or a
// change of leader takes less.
const operatorAlarm = 30 * time.Second

// reporter sends the flow's statistics to the operator. Job delivery never waits for it.
type reporter struct {
	log      logr.Logger
	document func() (runtimeconfig.Producer, string)
	member   *member
	caFile   string
	token    string
}

// run reports until ctx ends.
func (r *reporter) run(ctx context.Context) {
	retry := backoff.Exponential{Initial: reportRetryFirst, Max: reportRetryLast}
	logged := false
	for ctx.Err() == nil {
		var acknowledged atomic.Bool
		err := r.session(ctx, &acknowledged)
		if ctx.Err() != nil {
			return
		}
		// Even a short session was a success, because an operator's rollout changes the leader twice in a row.
		if acknowledged.Load() {
			retry.Reset()
			logged = false
		}
		if err != nil && !logged {
			logged = true
			r.log.Info("The operator gets no reports; jobs are not affected", "cause", err.Error())
		}
		backoff.Sleep(ctx, time.Duration(float64(retry.Next())*(0.75+rand.Float64()/2)))
	}
}

// session reports over one stream until that breaks, or the operator's address changes. It sets
// acknowledged when the operator has taken a report.
func (r *reporter) session(ctx context.Context, acknowledged *atomic.Bool) error {
	document, _ := r.document()
	address, host := document.OperatorAddress, document.OperatorHost
	if address == "" {
		r.member.operatorLostAt.Store(nil)
		return nil
	}
	r.member.operatorLostAt.CompareAndSwap(nil, new(time.Now())) //nolint:forbidigo // pacing of reports
	peer := transport.Peer{Address: address, TLS: transport.ClientTLS(transport.OperatorCA(r.caFile), host), TokenFile: r.token}
	conn, err := peer.Connect()
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	search := time.AfterFunc(leaderSearch, cancel)
	stream, err := protocolv1.NewFlowStatsCollectorClient(conn).Report(ctx, grpc.WaitForReady(true))
	search.Stop()
	if err != nil {
		return err
	}
	r.member.operatorLostAt.Store(nil)
	broken := make(chan error, 1)
	go func() {
		for {
			ack, err := stream.Recv()
			if err != nil {
				broken <- err
				return
			}
			acknowledged.Store(true)
			r.takeAck(ack)
		}
	}()
	return r.push(ctx, stream, broken, cancel, address)
}

func (r *reporter) takeAck(ack *protocolv1.FlowStatsAck) {
	p := r.member.producer()
	if p == nil {
		return
	}
	if ack.GetWatermark() != "" {
		// A Local queue with another secret is a replaced volume, which the operator reports.
		p.CheckWatermark(delivery.WatermarkSeen{Watermark: ack.GetWatermark(), Trusted: r.member.shared})
	}
	var ev delivery.WorkersExplained
	for _, f := range ack.GetWorkerFailures() {
		ev.Failures = append(ev.Failures, delivery.WorkerFailure{
			PodUID: f.PodUid, Cause: f.Cause, Remedy: f.Remedy, Age: time.Duration(f.AgeMilliseconds) * time.Millisecond,
		})
	}
	p.ExplainWorkers(ev)
}

func (r *reporter) push(ctx context.Context, stream protocolv1.FlowStatsCollector_ReportClient, broken <-chan error, cancel func(), address string) error {
	ticker := time.NewTicker(reportEvery)
	defer ticker.Stop()
	var last *protocolv1.FlowStats
	var sent time.Time
	waiting := r.member.waiting
	for {
		document, hash := r.document()
		if document.OperatorAddress != address {
			return nil
		}
		if next, err := r.member.report(ctx, document, hash); err == nil {
			jobs.HideInReport(next)
			now := time.Now() //nolint:forbidigo // pacing of reports
			if now.Sub(sent) >= reportAtLeast || len(next.UnexplainedWorkers) > 0 || !proto.Equal(last, next) {
				limit := time.AfterFunc(reportSendLimit, cancel)
				err := stream.Send(next)
				limit.Stop()
				if err != nil {
					return err
				}
				last, sent = next, now
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-broken:
			return err
		case <-ticker.C:
			waiting = r.member.waiting
		case <-waiting:
			waiting = nil // at most one extra report per tick, even if workers stay scarce
		}
	}
}
