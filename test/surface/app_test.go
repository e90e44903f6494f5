package surface

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
)

func TestTheAppAndATenantReachOnlyTheirOwnJobs(t *testing.T) {
	const (
		post, get, remove = http.MethodPost, http.MethodGet, http.MethodDelete
		refused           = "forbidden"
	)
	w := newWorld(t)
	tenantsJob := "/jobs/" + url.PathEscape("|system:serviceaccount:shop:submitter|order")
	for _, step := range []struct {
		as                        credential
		method, path, scope, want string
	}{
		{webOfApp, post, "/jobs", "", `"id":"order"`},
		{tasksOfApp, post, "/jobs", "", `"new":false`},
		{submitter, post, "/jobs", "", `"id":"|system:serviceaccount:shop:submitter|order"`},
		{submitter, post, "/jobs", "flow", refused},
		{tasksOfApp, get, tenantsJob + "/result", "", refused},
		{tasksOfApp, post, tenantsJob + "/retry", "", refused},
		{tasksOfApp, post, "/retries?state=failed", "", `"retried":0`},
		{tasksOfApp, remove, tenantsJob, "", refused},
		{tasksOfApp, post, "/jobs/cancel?all=true", "", refused},
		{tasksOfApp, get, "/jobs/order/payload", "", refused},
		{submitter, remove, "/jobs/order", "", `"id":"|system:serviceaccount:shop:submitter|order"`},
		{tasksOfApp, get, "/counts", "", `"scheduled":1`},
		{tasksOfApp, remove, "/jobs/order", "", `"state":"cancelled"`},
	} {
		header := http.Header{}
		body := ""
		if step.path == "/jobs" {
			header = http.Header{"Idempotency-Key": {"order"}, "Workpulling-Delay": {"1h"}}
			body = "payload"
		}
		if step.scope != "" {
			header.Set("Workpulling-Scope", step.scope)
		}
		if answer := w.caller(producerIntake, step.as).read(step.method, flowPath+step.path, header, body); !strings.Contains(answer, step.want) {
			t.Errorf("%s %s as %s: got %s, want %s", step.method, step.path, step.as, answer, step.want)
		}
	}
}
