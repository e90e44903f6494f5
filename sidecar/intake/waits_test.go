package intake_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/sidecar/intake"
)

func TestWaitsLeaveConnectionsForOtherRequests(t *testing.T) {
	// Of 64 connections, one address gets 32. That leaves room for those that the server is still closing.
	for network, room := range map[string]int64{"tcp": 24, "unix": 48} {
		t.Run(network, func(t *testing.T) {
			var admitted atomic.Int64
			w := newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
				p.Config.MaxResultBytes, p.Results = 10, queue.ResultBounds{MaxAge: time.Hour, MaxBytes: 1 << 20}
				o.ReserveWait = func(int64) (func(), bool) {
					admitted.Add(1)
					return func() {}, true
				}
			})
			w.listenWith(network, 64)
			w.send("POST", jobs, "x", "Idempotency-Key", "a")
			const wait = "?wait=confirmed&timeout=1m"
			var waiting sync.WaitGroup
			for n := range room {
				waiting.Go(func() {
					if got := w.send("GET", jobs+"/a"+wait, ""); !strings.Contains(got.body, `"state":"confirmed"`) {
						t.Errorf("a wait that had room got %d %s", got.status, got.body)
					}
				})
				w.until("the caller waits", func() bool { return admitted.Load() > n })
			}

			var got []string
			note := func(r reply) {
				got = append(got, strings.TrimSpace(fmt.Sprint(r.status, " ", r.header.Get("Retry-After"))))
			}
			for _, path := range []string{"/a" + wait, "/a/result" + wait, "/a/result?wait"} {
				note(w.send("GET", jobs+path, ""))
				note(w.send("GET", jobs+path, ""))
			}
			note(w.send("POST", jobs+wait, "x", "Idempotency-Key", "b"))
			note(w.send("POST", jobs, "x", "Idempotency-Key", "b"))
			note(w.send("POST", jobs, "x", "Idempotency-Key", "c"))
			note(w.send("GET", "/v1/flows/orders/status", ""))
			want := []string{"200", "429 2", "409", "429 2", "409", "429 2", "504 2", "200", "201", "200"}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("statuses with Retry-After (-want +got):\n%s", diff)
			}
			const line = `{"specversion":"1.0","id":"1","source":"s","type":"t","data":1}` + "\n"
			if got := w.send("POST", jobs+wait, line, "Content-Type", "application/x-ndjson"); !strings.Contains(got.body, "not-confirmed-yet") {
				t.Errorf("a stream got %d %s", got.status, got.body)
			}

			w.work(confirm)
			waiting.Wait()
			w.until("waits have room again", func() bool {
				w.send("GET", jobs+"/a"+wait, "")
				return admitted.Load() > room
			})
		})
	}
}

// listenWith sends the world's requests to an intake.Server with that many connections.
func (w *world) listenWith(network string, connections int64) {
	listen, address := intake.ListenLoopback, "127.0.0.1:0"
	if network == "unix" {
		w.t.Chdir(w.t.TempDir()) // a socket's path must be short
		listen, address = intake.ListenUnix, "s"
	}
	server, err := listen(address, intake.New(w.options).Handler())
	if err != nil {
		w.t.Fatal(err)
	}
	server.BoundConnections(connections*64<<10, func() {})
	var running sync.WaitGroup
	running.Go(func() { _ = server.Run(w.t.Context()) })
	w.t.Cleanup(running.Wait)
	w.server.Client().Transport = &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial(network, server.Address())
	}}
}
