package client

import (
	"context"
	"io"
	"net/http"
	"sync"

	"github.com/workpulling/workpulling/internal/kube/access"
	"github.com/workpulling/workpulling/runtime/backup"
	"github.com/workpulling/workpulling/runtime/queue"
)

// backupRole stands for the account workpulling-backup, which people create themselves for nothing
// but backups, and otherwise for the admin role.
const backupRole access.Role = "backup"

// Export calls read with a snapshot of the flow's queue, as a queue.Exporter does.
func (f *Flow) Export(ctx context.Context, read func(queue.Snapshot) error) error {
	response, err := f.open(ctx, request{role: backupRole, path: "export"})
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, snapshot, err := backup.Read(response.Body)
	if err != nil {
		return err
	}
	return read(snapshot)
}

// Import fills the empty queue of a suspended flow, and returns when the producer has committed it.
func (f *Flow) Import(ctx context.Context, snapshot queue.Snapshot) error {
	in, out := io.Pipe()
	var writing sync.WaitGroup
	writing.Go(func() { out.CloseWithError(backup.Write(out, backup.Origin{}, snapshot)) })
	defer writing.Wait()
	defer in.Close()
	response, err := f.open(ctx, request{role: backupRole, method: http.MethodPost, path: "import", contentType: backup.MediaType, body: in})
	if err != nil {
		return err
	}
	return response.Body.Close()
}
