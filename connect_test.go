package workpulling

import (
	"context"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/sidecar/socket"
)

func TestLocate(t *testing.T) {
	token := "x." + base64.RawURLEncoding.EncodeToString([]byte(`{"kubernetes.io":{"namespace":"own"}}`)) + ".y"
	for name, c := range map[string]struct{ file, content, intake, namespace, want string }{
		"nothing":            {file: "other", want: "`workpulling connect`"},
		"connected pod":      {file: runtimeconfig.TokenFile, content: token, want: FlowInNamespace("shop", "own").Address},
		"other namespace":    {file: runtimeconfig.TokenFile, namespace: "far", want: FlowInNamespace("shop", "far").Address},
		"opaque token":       {file: runtimeconfig.TokenFile, content: "x", want: "<namespace>/shop"},
		"under a run":        {file: runtimeconfig.TokenFile, intake: "r/intake.sock", want: "r/flows/shop/producer.sock <nil>"},
		"beside a run":       {file: "workpulling-data/lock", want: "unix:workpulling-data/run/flows/shop/producer.sock <nil>"},
		"run lacks the flow": {file: "workpulling-data/run/intake.sock", want: "check the flow's name"},
		"another flow's pod": {file: runtimeconfig.ProducerSocket, want: "was not found"},
	} {
		t.Run(name, func(t *testing.T) {
			place := runtimeconfig.Place{Root: filepath.Join(t.TempDir(), strings.Repeat("long", 20))}
			wantError(t, os.MkdirAll(filepath.Dir(place.Path(c.file)), 0o700), nil)
			wantError(t, os.WriteFile(place.Path(c.file), []byte(c.content), 0o600), nil)
			t.Chdir(place.Root)
			t.Setenv("WORKPULLING_INTAKE_SOCKET", c.intake)
			peer, err := locate(t.Context(), place, Identity{}, c.namespace, "shop")
			contains(t, fmt.Sprint(peer.Address, " ", err), c.want)
		})
	}
}

// The app in a producer's pod has the same verbs as a connected pod: create and get.
func TestConnectReadsItsOwnResults(t *testing.T) {
	dir := testkit.SocketDir(t)
	t.Setenv("WORKPULLING_INTAKE_SOCKET", filepath.Join(dir, "intake.sock"))
	wantError(t, os.MkdirAll(dir+"/flows/shop", 0o700), nil)
	p := newTestProducer(t)
	server, err := socket.Serve(dir+"/flows/shop/producer.sock", 1<<20, func(r grpc.ServiceRegistrar) {
		pb.RegisterWorkPullingServer(r, p.endpoint.LocalService(transport.Submitter{Subject: "web"}))
		(&jobs.Server{Producer: func() *endpoint.Producer { return p.endpoint }, Access: jobs.AsApp("web")}).Register(r)
	})
	wantError(t, err, nil)
	background(t, func(ctx context.Context) error { return server.Run(ctx, 0) })
	task := NewTask("echo", echo[mail])
	background(t, func(ctx context.Context) error {
		return RunWorker(ctx, Tasks(task), WorkerOptions{Flows: []Flow{{Producer: p}}})
	})

	_, err = Connect(t.Context(), "../shop")
	contains(t, fmt.Sprint(err), "use Dial")
	client, err := Connect(t.Context(), "shop")
	wantError(t, err, nil)
	defer client.Close()
	handle, err := task.Submit(t.Context(), client, mail{"a"})
	wantError(t, err, nil)
	got, err := handle.Result(t.Context())
	wantError(t, err, nil)
	equal(t, got, mail{"a"})
}
