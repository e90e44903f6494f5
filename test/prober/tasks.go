package prober

import (
	"context"
	"net/http"
	"net/url"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// LimitedTask is the one task that the app declares.
var LimitedTask = protocol.Task{Name: "book", Concurrency: 1, Per: "account", OnFailure: "mark_failed"}

// useTask notes the dead letter of a failure job. It returns false for a job of LimitedTask that the
// producer has not limited, and announces the task then.
func useTask(ctx context.Context, delivery *http.Request, start *Entry) (mayRun bool) {
	start.Failed, _ = url.PathUnescape(delivery.Header.Get(protocol.HeaderFailed)) // a wrong id fails the test
	if delivery.Header.Get("Ce-Type") != LimitedTask.Name || delivery.Header.Get("Workpulling-Limited") == "true" {
		return true
	}
	table := &protocol.TaskTable{Tasks: []protocol.Task{LimitedTask}, Others: true}
	// The job's next delivery repeats an announcement that fails.
	_, _, _ = exchange(ctx, checkpointClient, http.MethodPut, delivery.Header.Get("Workpulling-Job-Url")+"/tasks", "", string(table.JSON()))
	return false
}
