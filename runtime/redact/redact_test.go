package redact

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/kube/access"
)

const (
	failed   = "the handler answered 500"
	rejected = "the handler answered 422"
	crashed  = "the connection to the handler broke: pod p-1: container app ran out of memory and ended with exit code 137 (OOMKilled); raise its limit"
	limited  = failed + " (the task declares 9 attempts, but the flow's maxAttempts allows only 3)"
	expired  = "the job expired before its retry; last failure:"
	drained  = "the worker's drain cut the job off:"
)

// reasons are split where the handler's text begins.
var reasons = map[string]struct{ shown, hidden string }{
	"nothing":             {},
	"a status":            {shown: failed},
	"a timeout":           {shown: "the handler ran past its task's timeout of 1m30.5s"},
	"a lost worker":       {shown: drained + " the worker was lost"},
	"a drain":             {shown: "the job was handed back during its worker's drain"},
	"an expiry":           {shown: "the job expired before its retry"},
	"a crash":             {shown: crashed},
	"an eviction":         {shown: "the worker was lost while it ran the job: pod p-1 was evicted from node n: drain; check the node"},
	"a killed child":      {shown: "the job's process was ended by SIGKILL, perhaps for lack of memory"},
	"a stopped command":   {shown: "the job timed out, and the command was ended by signal 15 (terminated)"},
	"an unknown task":     {shown: "this worker has no task 'send'; the job waits for a worker that has it"},
	"a class alone":       {shown: failed + "; response: TimeoutError"},
	"Python":              {failed + "; response: ValueError", ": sk-secret-123"},
	"Python's Reject":     {rejected + "; response: Reject", ": ann has no address"},
	"Python's Delay":      {"the handler answered 503; response: Delay", ": ann is busy"},
	"Django":              {failed + "; response: DoesNotExist", ": no user ann"},
	"TypeScript":          {failed + "; response: Error", ": TypeError: ann"},
	"Celery":              {rejected + "; response: Reject: SoftTimeLimitExceeded", ": ann"},
	"Celery's lost child": {failed + "; response: Interrupted: WorkerLostError", ": ann"},
	"a script":            {"the command exited with code 1; response: requests.exceptions.HTTPError", ": 404 for /ann"},
	"Node's code":         {"the command exited with code 1; response: Error", " [ERR_ANN]: ann"},
	"standard error":      {"the command exited with code 65", "; response: ann.csv: no such file"},
	"a plain message":     {rejected, "; response: customer 17 has no address"},
	"a user name":         {failed, "; response: alice: not found"},
	"a person":            {failed, "; response: AliceSmith: not found"},
	"a rejected person":   {rejected + "; response: Reject", ": McDonald: not found"},
	"a bare secret":       {failed, "; response: Xk9fQ2mZ7pL4"},
	"a secret and a word": {failed, "; response: sk-secret-123Error: no"},
	"a sentence":          {failed, "; response: AnnError is no customer"},
	"a Go error":          {"", "no mailbox for ann@example.com"},
	"a Go error's word":   {"", "AnnError: no mailbox"},
	"a quoted response":   {"", "ann's server failed; response: ValueError: x"},
	"a familiar start":    {"the handler failed", " for ann"},
	"a longer number":     {"", "the handler answered 4111111111111111"},
	"a panic":             {"handler panicked", ": ann"},
	"a limit":             {limited + "; response: KeyError", ": 'ann'"},
	"a crash's response":  {crashed, "; response: ann"},
	"an expired retry":    {expired + " " + failed + "; response: OSError", ": ann"},
	"an expired Go error": {expired, " pod ann: container app ended with exit code 1: ann"},
	"a drained Go error":  {drained, " ann"},
}

func TestAReasonKeepsOnlyWhatNoHandlerWrote(t *testing.T) {
	for name, c := range reasons {
		want := c.shown
		if c.hidden != "" {
			want = strings.TrimSpace(c.shown + " " + Notice)
		}
		if diff := cmp.Diff(want, Reason(c.shown+c.hidden)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestAProgressMessageKeepsOnlyItsWarning(t *testing.T) {
	for message, want := range map[string]string{"": "", "row of ann": Notice, "Warning: ann is slow": "Warning: " + Notice} {
		if got := Progress(message); got != want {
			t.Errorf("%q: got %q, want %q", message, got, want)
		}
	}
}

func TestTheNoticeNamesTheRoleThatReadsPayloads(t *testing.T) {
	if !strings.Contains(Notice, access.Admin.Name()) {
		t.Errorf("%q lacks %q", Notice, access.Admin.Name())
	}
}

func FuzzReason(f *testing.F) {
	for _, c := range reasons {
		f.Add(c.shown + c.hidden)
	}
	f.Fuzz(func(t *testing.T, reason string) {
		got := Reason(reason)
		if shown := strings.TrimSpace(strings.TrimSuffix(got, Notice)); !strings.HasPrefix(reason, shown) {
			t.Errorf("%q does not start with %q", reason, shown)
		}
		if again := Reason(got); again != got {
			t.Errorf("%q becomes %q the second time", got, again)
		}
		const secret = "ann@example.com"
		if got := Reason(reason + response + secret); strings.Contains(got, secret) && !strings.Contains(reason, secret) {
			t.Errorf("%q has the response", got)
		}
	})
}
