package worker_test

import (
	"context"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/internal/testkit"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
	"github.com/workpulling/workpulling/sidecar/handler/apptest"
)

const bookTable = `{"tasks":[{"name":"book","concurrency":1}]}`

func (r *rig) awaitTasks(t *testing.T) {
	t.Helper()
	testkit.Eventually(t, "the producer has the table", func() bool { return string(r.flow.stats(t).DeclaredTasks.JSON()) == bookTable })
}

func TestTasksOnTheDrainSocketReachTheProducer(t *testing.T) {
	r := start(t)
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", r.DrainSocket)
	}}}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://sidecar/tasks", strings.NewReader(bookTable))
	if err != nil {
		t.Fatal(err)
	}
	response, err := client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.StatusCode != http.StatusNoContent {
		t.Fatalf("got %s, want 204", response.Status)
	}
	r.awaitTasks(t)
}

func TestTasksOfAHelloReachTheProducer(t *testing.T) {
	r := start(t, streaming)
	app := apptest.Start(t, r.AppSocket, func(first *appv1.AppFrame) { first.Tasks = bookTable })
	defer app.Kill()
	r.awaitTasks(t)
}
