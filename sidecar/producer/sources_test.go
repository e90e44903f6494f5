package producer_test

import (
	"testing"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
)

// reportTo opens a report stream, and sends one report.
func reportTo(p *pod, status *protocolv1.SourceStatus) protocolv1.Sources_ReportClient {
	conn, err := transport.Peer{
		Address: p.options.TransportAddress, TLS: transport.ClientTLS(p.authority.CAFile(), host), TokenFile: transporttest.TokenFile(p.t, "user:source"),
	}.Connect()
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { conn.Close() })
	stream, err := protocolv1.NewSourcesClient(conn).Report(p.t.Context())
	if err != nil {
		p.t.Fatal(err)
	}
	_ = stream.Send(&protocolv1.SourceReport{Status: status}) // Recv returns the cause
	return stream
}

func TestStandbySendsASourceToTheActiveProducer(t *testing.T) {
	c := startReplicas(t, 2)
	active := c.active()
	c.members[0].until("the standby's hint", func() bool {
		stream := reportTo(c.members[1-active], &protocolv1.SourceStatus{Name: "inbox"})
		_, err := stream.Recv()
		return err != nil && transport.ActiveOf(stream) == c.members[active].options.TransportAddress
	})
}

func TestOperatorLearnsEachSourceAndItsDepth(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.document.Sources = []runtimeconfig.ProducerSource{{Name: "inbox"}, {Name: "silent"}}
	p.start()
	if _, err := reportTo(p, &protocolv1.SourceStatus{Name: "inbox", Reason: runtimeconfig.SourceReading, Depth: new(int64(70))}).Recv(); err != nil {
		t.Fatal(err)
	}
	p.until("the report", func() bool { return p.operator.stats().GetJobs().GetWantedSlots() == 70 })
	sources := p.operator.stats().GetSources()
	if len(sources) != 2 || sources[0].GetDepth() != 70 || sources[1].Depth != nil || sources[1].GetReason() != runtimeconfig.SourceNotReporting {
		t.Errorf("the sources are %v", sources)
	}
}
