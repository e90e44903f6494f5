package kedascaler

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	clocktesting "k8s.io/utils/clock/testing"

	pb "github.com/workpulling/workpulling/internal/app/scaler/kedascaler/externalscaler"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
	"github.com/workpulling/workpulling/internal/testkit"
)

// fakeSource serves the counts that a test sets.
type fakeSource struct {
	autoscale.Signal

	clock    *clocktesting.FakeClock
	mu       sync.Mutex
	snapshot autoscale.Snapshot
	reads    int // since the last setNumbers
}

func (s *fakeSource) Value(subject autoscale.Subject, metric autoscale.Metric) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads++
	return s.snapshot.Value(subject, metric)
}

// awaitRead waits until the current counts have been read.
func (s *fakeSource) awaitRead(t *testing.T) {
	t.Helper()
	testkit.Eventually(t, "the numbers were asked for", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.reads > 0
	})
}

func (s *fakeSource) setNumbers(n autoscale.Numbers) {
	s.mu.Lock()
	s.reads = 0
	s.snapshot = autoscale.Snapshot{subject(autoscale.Pool, "packers"): n, subject(autoscale.Flow, "orders"): n}
	s.mu.Unlock()
	s.Set()
}

// serve serves numbers, and connects to them.
func serve(t *testing.T, n autoscale.Numbers) (*fakeSource, *grpc.ClientConn) {
	t.Helper()
	s, server := &fakeSource{clock: clocktesting.NewFakeClock(time.Now())}, grpc.NewServer()
	s.setNumbers(n)
	pb.RegisterExternalScalerServer(server, &scaler{source: s, clock: s.clock})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(listener) })
	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		conn.Close()
		server.Stop()
		running.Wait()
	})
	return s, conn
}

func ref(metadata ...string) *pb.ScaledObjectRef {
	r := &pb.ScaledObjectRef{Name: "so", Namespace: "shop", ScalerMetadata: map[string]string{}}
	for i := 0; i < len(metadata); i += 2 {
		r.ScalerMetadata[metadata[i]] = metadata[i+1]
	}
	return r
}

func TestIsActive(t *testing.T) {
	cases := map[string]struct {
		numbers autoscale.Numbers
		ref     *pb.ScaledObjectRef
		want    bool
		code    codes.Code
		text    string
	}{
		"nothing to do":           {autoscale.Numbers{OldestAge: 9, Desired: 0}, ref("pool", "packers"), false, codes.OK, ""},
		"a job waits":             {autoscale.Numbers{Backlog: 1}, ref("pool", "packers"), true, codes.OK, ""},
		"a job waits in a flow":   {autoscale.Numbers{Backlog: 1}, ref("flow", "orders", "metric", "in_flight"), true, codes.OK, ""},
		"a job is in flight":      {autoscale.Numbers{InFlight: 1}, ref("pool", "packers", "metric", "backlog"), true, codes.OK, ""},
		"fewer than the least":    {autoscale.Numbers{Backlog: 10}, ref("pool", "packers", "activationValue", "10"), false, codes.OK, ""},
		"more than the least":     {autoscale.Numbers{Backlog: 11}, ref("pool", "packers", "activationValue", "10"), true, codes.OK, ""},
		"all are due tomorrow":    {autoscale.Numbers{Backlog: 9, Deferred: 9}, ref("flow", "orders"), false, codes.OK, ""},
		"many on one ordered key": {autoscale.Numbers{Backlog: 11, Deferred: 10}, ref("pool", "packers", "activationValue", "10"), true, codes.OK, ""},
		"in flight below it":      {autoscale.Numbers{InFlight: 1}, ref("pool", "packers", "activationValue", "10"), true, codes.OK, ""},
		"unknown":                 {autoscale.Numbers{Unknown: "flow orders: loads"}, ref("pool", "packers"), false, codes.Unavailable, "flow orders: loads"},
		"another flow has jobs":   {autoscale.Numbers{Unknown: "flow orders: loads", Desired: 2}, ref("pool", "packers"), true, codes.OK, ""},
		"no such pool":            {autoscale.Numbers{}, ref("pool", "painters"), false, codes.Unavailable, "no such pool"},
		"a wrong key":             {autoscale.Numbers{}, ref("pol", "packers"), false, codes.InvalidArgument, `ScaledObject shop/so: metadata key "pol"`},
		"of no namespace":         {autoscale.Numbers{}, &pb.ScaledObjectRef{ScalerMetadata: map[string]string{"pool": "packers"}}, false, codes.InvalidArgument, "namespace"},
		"of another namespace":    {autoscale.Numbers{}, &pb.ScaledObjectRef{Namespace: "lab", ScalerMetadata: map[string]string{"pool": "packers"}}, false, codes.Unavailable, "lab/packers"},
		"nothing in the question": {autoscale.Numbers{}, &pb.ScaledObjectRef{}, false, codes.InvalidArgument, "namespace"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			_, conn := serve(t, tc.numbers)
			got, err := pb.NewExternalScalerClient(conn).IsActive(t.Context(), tc.ref)
			if status.Code(err) != tc.code || got.GetResult() != tc.want || !strings.Contains(status.Convert(err).Message(), tc.text) {
				t.Errorf("%v, %v; want %v, %s", got, err, tc.want, tc.code)
			}
		})
	}
}

func TestGetMetrics(t *testing.T) {
	numbers := autoscale.Numbers{Backlog: 7, InFlight: 2, OldestAge: 30, Desired: 9}
	s, conn := serve(t, numbers)
	client := pb.NewExternalScalerClient(conn)
	for _, tc := range []struct {
		ref    *pb.ScaledObjectRef
		target float64
		whole  int64
		value  int64
	}{
		{ref("pool", "packers"), 1, 1, 9},
		{ref("pool", "packers", "metric", "in_flight", "targetValue", "0.5"), 0.5, 1, 2},
		{ref("flow", "orders", "targetValue", "20"), 20, 20, 7},
		{ref("flow", "orders", "metric", "oldest_age_seconds", "targetValue", "2.5"), 2.5, 3, 30},
	} {
		spec, err := client.GetMetricSpec(t.Context(), tc.ref)
		if err != nil {
			t.Fatal(err)
		}
		if len(spec.MetricSpecs) != 1 || spec.MetricSpecs[0].TargetFloat != tc.target || spec.MetricSpecs[0].Target != tc.whole {
			t.Errorf("%v: %v", tc.ref, spec)
		}
		name := spec.MetricSpecs[0].MetricName
		got, err := client.GetMetrics(t.Context(), &pb.GetMetricsRequest{ScaledObjectRef: tc.ref, MetricName: name})
		if err != nil {
			t.Fatal(err)
		}
		if v := got.MetricValues; len(v) != 1 || v[0].MetricName != name || v[0].Value != tc.value || v[0].ValueFloat != float64(tc.value) {
			t.Errorf("%v: %v", tc.ref, got)
		}
	}
	for name, request := range map[string]*pb.GetMetricsRequest{
		"another metric": {ScaledObjectRef: ref("pool", "packers"), MetricName: "workpulling-pool-packers-backlog"},
		"of nothing":     {MetricName: "workpulling-pool-packers-desired"},
		"a wrong key":    {ScaledObjectRef: ref("pool", "packers", "metric", "x"), MetricName: "workpulling-pool-packers-desired"},
	} {
		if got, err := client.GetMetrics(t.Context(), request); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
	if got, err := client.GetMetricSpec(t.Context(), ref("pool", "")); status.Code(err) != codes.InvalidArgument {
		t.Errorf("%v, %v", got, err)
	}
	s.setNumbers(autoscale.Numbers{Unknown: "its producer loads the queue"})
	got, err := client.GetMetrics(t.Context(), &pb.GetMetricsRequest{ScaledObjectRef: ref("pool", "packers"), MetricName: "workpulling-pool-packers-desired"})
	if status.Code(err) != codes.Unavailable || got != nil || !strings.Contains(err.Error(), "loads the queue") {
		t.Errorf("%v, %v", got, err)
	}
}

// The stream sends the first answer and each change. While counts are unknown, it stays open and
// silent.
func TestStreamIsActive(t *testing.T) {
	s, conn := serve(t, autoscale.Numbers{Unknown: "not yet"})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stream, err := pb.NewExternalScalerClient(conn).StreamIsActive(ctx, ref("pool", "packers"))
	if err != nil {
		t.Fatal(err)
	}
	answers, ended := make(chan bool), make(chan error, 1)
	go func() {
		defer close(answers)
		for {
			answer, err := stream.Recv()
			if err != nil {
				ended <- err
				return
			}
			answers <- answer.Result
		}
	}()
	next := func(want bool) {
		t.Helper()
		select {
		case got := <-answers:
			if got != want {
				t.Fatalf("it says %v", got)
			}
		case <-time.After(testkit.Timeout):
			t.Fatalf("it does not say %v", want)
		}
	}
	// An unwanted message would arrive before the next expected one, and fail the test.
	unknown := autoscale.Numbers{Unknown: "its producer is gone"}
	for _, step := range []struct {
		numbers autoscale.Numbers
		want    string
	}{
		{unknown, ""}, {autoscale.Numbers{Backlog: 1}, "true"}, {autoscale.Numbers{Backlog: 2}, ""}, {unknown, ""},
		{autoscale.Numbers{InFlight: 1}, ""}, {autoscale.Numbers{OldestAge: 1}, "false"}, {autoscale.Numbers{OldestAge: 2}, ""},
		{unknown, ""}, {autoscale.Numbers{}, ""}, {autoscale.Numbers{Backlog: 5}, "true"}, {autoscale.Numbers{}, "false"},
	} {
		s.setNumbers(step.numbers)
		s.awaitRead(t)
		if step.want != "" {
			next(step.want == "true")
		}
	}
	// "Active" is resent once, and "not active" never.
	s.clock.Step(resendDelay)
	s.setNumbers(autoscale.Numbers{Backlog: 1})
	next(true)
	s.clock.Step(resendDelay)
	next(true)
	if s.clock.HasWaiters() {
		t.Error("it is going to say it a third time")
	}
	cancel()
	if err := <-ended; status.Code(err) != codes.Canceled {
		t.Error(err)
	}
	<-answers
}

// An invalid trigger ends the stream.
func TestStreamIsActiveOfAWrongTrigger(t *testing.T) {
	_, conn := serve(t, autoscale.Numbers{})
	stream, err := pb.NewExternalScalerClient(conn).StreamIsActive(t.Context(), ref("pool", "packers", "metric", "lag"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Recv(); status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), `"metric"`) {
		t.Error(err)
	}
}

// changingSource switches to next after a number of reads.
type changingSource struct {
	fakeSource

	readsLeft int
	next      autoscale.Numbers
}

func (s *changingSource) Value(subject autoscale.Subject, metric autoscale.Metric) (int64, error) {
	value, err := s.fakeSource.Value(subject, metric)
	s.readsLeft--
	if s.readsLeft == 0 {
		s.setNumbers(s.next)
	}
	return value, err
}

// There is work before and after each update, but not in a mixture of the old and the new counts.
func TestAnUpdateDuringIsActiveHidesNoWork(t *testing.T) {
	for name, next := range map[string]autoscale.Numbers{
		"the job starts":     {InFlight: 1},
		"jobs are scheduled": {Backlog: 5, Deferred: 4},
	} {
		for reads := 1; reads <= 3; reads++ {
			source := &changingSource{readsLeft: reads, next: next}
			source.setNumbers(autoscale.Numbers{Backlog: 1})
			got, err := (&scaler{source: source}).IsActive(t.Context(), ref("pool", "packers"))
			if err != nil || !got.GetResult() {
				t.Errorf("%s after %d reads: active = %v, %v", name, reads, got.GetResult(), err)
			}
		}
	}
}
