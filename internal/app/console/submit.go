package console

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/taskcheck"
	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/internal/base/textenc"
	"github.com/workpulling/workpulling/internal/base/timetext"
)

func (s *Server) submitView(r *http.Request) (string, any) {
	// The form has a default id from the start, so that sending it twice adds one job.
	return "submit", struct {
		flowPage
		ID string
	}{s.flowPage(r, "submit"), newJobID()}
}

func newJobID() string { return "console-" + strings.ToLower(rand.Text()[:10]) }

func submit(r *http.Request, flow *client.Flow) (_ outcome, err error) {
	query := r.URL.Query()
	appID := strings.TrimSpace(query.Get("id"))
	job := client.Submission{
		ID: cmp.Or(appID, query.Get("default-id")), ContentType: query.Get("type"), Key: query.Get("key"), Priority: query.Get("priority"),
	}
	if job.Delay, err = timetext.Duration(cmp.Or(query.Get("delay"), "0")); err != nil || job.Delay < 0 {
		return outcome{}, invalid("the delay %q is not a duration such as 90s or 2h", query.Get("delay"))
	}
	if job.Payload, err = io.ReadAll(r.Body); err != nil {
		return outcome{}, invalid("reading the payload: %v", err)
	}
	if err := checkJSON(job); err != nil {
		return outcome{}, err
	}
	task := strings.TrimSpace(query.Get("task"))
	if job.Payload, err = fitToTask(r.Context(), flow, task, job.Payload, query.Has("no-check")); err != nil {
		return outcome{}, err
	}
	var compact bytes.Buffer
	if appID != "" && job.ContentType == "application/json" && json.Compact(&compact, job.Payload) == nil {
		job.Payload = compact.Bytes() // the SDKs write no spaces, and a repeat needs equal bytes
	}
	// A person at a form wants to know why the flow takes no job, rather than wait for it.
	ctx, stop := context.WithCancelCause(r.Context())
	defer stop(nil)
	var receipt client.Receipt
	_, err = flow.Submit(ctx, slices.Values([]client.Submission{job}), client.SubmitOptions{
		Type: task, AppIDs: appID != "", OnReceipt: func(r client.Receipt) { receipt = r }, OnWait: stop,
	})
	switch {
	case err != nil:
		return outcome{}, cmp.Or(context.Cause(ctx), err)
	case receipt.Error != nil:
		return outcome{}, receipt.Error
	}
	done := outcome{Message: "Stored the job.", Location: link(r.PathValue("flow"), "job", "id", receipt.ID)}
	if !receipt.New {
		done.Message = "The flow already knows this id, so no job was added."
	}
	return done, nil
}

// fitToTask returns the payload with the names of the task's parameters. Unless noCheck is set, it
// refuses a job that no worker would take.
func fitToTask(ctx context.Context, flow *client.Flow, name string, payload []byte, noCheck bool) ([]byte, error) {
	table, err := flow.DeclaredTasks(ctx)
	if err != nil {
		return nil, err
	}
	name = cmp.Or(name, cloudevents.DefaultType)
	var fitted []byte
	task, err := taskcheck.Find(table, name)
	if err == nil {
		fitted, err = task.Fit(payload)
	}
	switch {
	case err == nil:
		return fitted, nil
	case noCheck:
		return payload, nil
	case name == cloudevents.DefaultType && table.Lacks(name):
		return nil, invalid("nothing was submitted: fill in Task; %s", table.Suggest(name))
	}
	return nil, invalid(`nothing was submitted: %v. For a worker that is not deployed yet, select "Do not check the task"`, err)
}

// checkJSON refuses a payload that only claims to be JSON.
func checkJSON(job client.Submission) error {
	if job.ContentType == "" || !cloudevents.DeclaresJSON(job.ContentType) {
		return nil
	}
	if err := json.Unmarshal(bytes.TrimPrefix(job.Payload, []byte(textenc.BOM)), new(json.RawMessage)); err != nil {
		return invalid("the payload is not JSON: %v; correct it, or set another content type, such as text/plain", err)
	}
	return nil
}
