package producer_test

import (
	"errors"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/jobs"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
)

// Every token of this test has every verb, also the one under which the standby relays its app.
func TestStandbyRelaysJobCallsWithTheCallersRights(t *testing.T) {
	testkit.Long(t)
	c := newReplicas(t, 2)
	for _, p := range c.members {
		p.options.TokenFile = transporttest.TokenFile(t, "user:beside")
		p.start()
	}
	standby, ctx := c.another(c.active()), t.Context()
	as := func(token string) transport.Peer {
		return transport.Peer{
			Address: standby.options.TransportAddress, TLS: transport.ClientTLS(standby.authority.CAFile(), host),
			TokenFile: transporttest.TokenFile(t, token),
		}
	}
	var app *besideApp
	standby.until("a grant", func() bool {
		var err error
		app, err = standby.produce(ctx)
		return err == nil
	})
	app.submit(t, "own", "x")
	direct, err := c.members[c.active()].produce(ctx) // its subject is not beside
	if err != nil {
		t.Fatal(err)
	}
	direct.submit(t, "foreign", "x")

	alice := jobs.Dial(as("user:alice"), jobs.RetryLimits{})
	if list, err := alice.ListJobs(ctx, &protocolv1.ListJobsRequest{}); len(list.GetJobs()) != 2 {
		t.Errorf("listing with a token: %v, %v", list, err)
	}
	_, err = alice.GetResult(ctx, &protocolv1.GetResultRequest{MessageId: "own"})
	if problem, ok := errors.AsType[*jobs.Error](err); !ok || problem.Problem != jobs.ResultsOff {
		t.Errorf("a result in a flow without any: %v", err)
	}
	if _, err := jobs.Dial(as("forged"), jobs.RetryLimits{}).ListJobs(ctx, &protocolv1.ListJobsRequest{}); !errors.Is(err, jobs.ErrRefused) {
		t.Errorf("listing with an invalid token: %v", err)
	}

	conn, err := grpc.NewClient("unix:"+standby.options.ProducerSocket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	socket := protocolv1.NewJobsClient(conn)
	if _, err := socket.ListJobs(ctx, &protocolv1.ListJobsRequest{}); status.Code(err) != codes.PermissionDenied {
		t.Errorf("listing on the socket: %v", err)
	}
	for id, want := range map[string]codes.Code{"own": codes.OK, "foreign": codes.PermissionDenied} {
		if _, err := socket.CancelJob(ctx, &protocolv1.CancelJobRequest{MessageId: id}); status.Code(err) != want {
			t.Errorf("cancelling the %s job on the socket: %v, want %v", id, err, want)
		}
	}
}
