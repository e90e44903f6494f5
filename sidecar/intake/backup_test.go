package intake_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/runtime/backup"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/sidecar/intake"
)

// emptyBackup is a queue without jobs. Reading its records calls it.
type emptyBackup func() error

func (b emptyBackup) Export(_ context.Context, read func(queue.Snapshot) error) error {
	return read(queue.Snapshot{Records: func(yield func(queue.Record, error) bool) {
		if err := b(); err != nil {
			yield(queue.Record{}, err)
		}
	}})
}

func (emptyBackup) Import(_ context.Context, s queue.Snapshot) error { return backup.Verify(s) }

// backUp gets every answer that is particular to export and import.
func (d *description) backUp(t *testing.T, g *graveyard) {
	var export string
	for _, store := range []intake.Backup{emptyBackup(func() error { return nil }), nil, struct{ intake.Backup }{}} {
		options := g.options
		options.Backup = store
		g.server.Config.Handler = d.watch(t, intake.New(options).Handler())
		if got := g.send("GET", "/v1/flows/orders/export", ""); got.status == http.StatusOK {
			export = got.body
		}
		g.send("POST", "/v1/flows/orders/import", export)
		g.send("POST", "/v1/flows/orders/import", "")
	}
}

func TestExportRunsAloneAndReportsALateFailure(t *testing.T) {
	started, fail := make(chan struct{}), make(chan error)
	w := newWorld(t, func(_ *endpoint.ProducerOptions, o *intake.Options) {
		o.Backup = emptyBackup(func() error { close(started); return <-fail })
	})
	export := func() error {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, w.server.URL+"/v1/flows/orders/export", http.NoBody)
		request.Header.Set("Authorization", "Bearer user:alice")
		response, err := w.server.Client().Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			var problem struct{ Detail string }
			_ = json.NewDecoder(response.Body).Decode(&problem)
			return errors.New(response.Status + ": " + problem.Detail)
		}
		_, snapshot, err := backup.Read(response.Body)
		if err != nil {
			return err
		}
		return backup.Verify(snapshot)
	}
	first := make(chan error)
	go func() { first <- export() }()
	<-started
	second := export()
	fail <- errors.New("the disk is gone")
	for want, err := range map[string]error{"the disk is gone": <-first, "409 Conflict: another export": second} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}
