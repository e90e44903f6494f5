package client

import (
	"context"
	"errors"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// DeclaredTasks returns the tasks that the flow's workers have announced. It needs only a submitter's
// rights. The table is nil if the producer is older than 0.9.
func (f *Flow) DeclaredTasks(ctx context.Context) (*protocol.TaskTable, error) {
	role, err := f.client.ownerRole(ctx)
	if err != nil {
		return nil, err
	}
	table, err := fetch[*protocol.TaskTable](ctx, f, request{role: role, path: "tasks"})
	if errors.Is(err, ErrUnsupported) {
		return nil, nil
	}
	return table, err
}
