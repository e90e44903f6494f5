package jobtext

import (
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/redact"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func TestFailureLeadsWithTheMessage(t *testing.T) {
	const timeout = "the job timed out, and the command exited with code 1; response: row 7"
	const hidden = "the handler answered 500; response: KeyError " + redact.Notice
	for reason, want := range map[string]string{
		"the handler answered 500; response: KeyError: 'a'": "KeyError: 'a'",
		"the handler answered 404; response: no route":      "no route; the handler answered 404",
		"the command exited with code 2; response: no file": "no file; the command exited with code 2",
		"the handler answered 500":                          "the handler answered 500",
		hidden:                                              hidden,
		timeout:                                             timeout,
	} {
		if got := Failure(reason); got != want || !strings.HasSuffix(reason, Group(reason)) {
			t.Errorf("got %q in group %q, want %q", got, Group(reason), want)
		}
	}
}

func TestWaitsForNamesTheCause(t *testing.T) {
	with := func(w client.Worker) client.Status {
		return client.Status{Live: &client.Live{Workers: []client.Worker{w}}}
	}
	runnable := client.Job{Phase: "runnable"}
	appDown := with(client.Worker{Connected: true, Slots: 2})
	appDown.Diagnosis.Health = client.HealthError
	unknownTask := []client.Attempt{{Outcome: "delayed", Reason: "no task sned"}}
	for want, c := range map[string]struct {
		job  client.Job
		flow client.Status
	}{
		"resumed, and for its start time": {client.Job{Phase: "scheduled"}, client.Status{State: "Suspended"}},
		"back-off":                        {job: client.Job{Phase: "scheduled", Attempts: 1}},
		"handler asked":                   {job: client.Job{Phase: "scheduled", Attempts: 1, History: []client.Attempt{{Outcome: "delayed"}}}},
		"asked for: no task sned":         {job: client.Job{Phase: "scheduled", History: unknownTask}},
		"can be spared":                   {job: client.Job{Phase: "scheduled", Attempts: 1, BlockedBy: "a worker that can be spared"}},
		"a worker that takes jobs. ":      {runnable, appDown},
		"its key":                         {job: client.Job{Phase: "blocked", BlockedBy: "other jobs of its key"}},
		"end of a pause":                  {runnable, client.Status{Diagnosis: client.Diagnosis{Health: client.HealthError, Reason: "RevisionPaused"}}},
		"time, and for a worker":          {client.Job{Phase: "scheduled"}, client.Status{Live: &client.Live{}}},
		"has none":                        {runnable, with(client.Worker{Slots: 2})},
		"2 of 2 are busy":                 {runnable, with(client.Worker{Connected: true, Slots: 2, Busy: 2})},
		"a worker with a free slot":       {job: runnable},
	} {
		c.job.State = "stored"
		if got := WaitsFor(c.job, c.flow); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestOnlyAnInterruptedAttemptIsCancelled(t *testing.T) {
	for name, c := range map[string]struct {
		job  client.Job
		want string
	}{
		"while it ran":             {client.Job{State: "cancelled", EndedAt: noon}, "cancelled"},
		"in its back-off":          {client.Job{State: "cancelled", EndedAt: noon, Attempts: 1}, "nacked"},
		"after an excused failure": {client.Job{State: "cancelled", EndedAt: noon.Add(time.Minute)}, "nacked"},
	} {
		c.job.History = []client.Attempt{{Number: 1, Outcome: "nacked", StartedAt: noon}}
		if got := Attempts(c.job)[0].Outcome; got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestMissingLogsHaveACause(t *testing.T) {
	for want, job := range map[string]client.Job{
		"off":     {},
		"hidden":  {Kept: jobjson.Kept{Logs: true, Withheld: true}},
		"pending": {Kept: jobjson.Kept{Logs: true}, Phase: "running"},
		"expired": {Kept: jobjson.Kept{Logs: true}},
		"missing": {Kept: jobjson.Kept{Logs: true}, History: []client.Attempt{{}, {Log: &client.Log{Text: "a"}}}},
		"none":    {Kept: jobjson.Kept{Logs: true}, StoredAt: noon},
	} {
		job.State = "confirmed"
		if got := MissingLogs(job); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}

func TestARunningJobContradictsAnEstimate(t *testing.T) {
	for job, want := range map[client.RunningJob]float64{
		{Seconds: 3}:  10,
		{Seconds: 30}: 0,
		{Seconds: 3, Progress: client.Progress{Percent: 5}}:   0,
		{Seconds: 30, Progress: client.Progress{Percent: 90}}: 10,
	} {
		live := &client.Live{Workers: []client.Worker{{Jobs: []client.RunningJob{job}}}}
		if got := SecondsToEmpty(&client.Rates{SecondsToEmpty: 10}, live); got != want {
			t.Errorf("%+v: got %v, want %v", job, got, want)
		}
	}
}

func TestAnAnswerIsHiddenOnlyIfTheLogHasIt(t *testing.T) {
	for answer, hidden := range map[string]bool{"KeyError\n...\n  line 7\n": true, "{\n  no stock\n}": false} {
		job := client.Job{History: []client.Attempt{{Output: &client.Output{Text: answer}, Log: &client.Log{Text: "{}\n  line 7\nKeyError\n"}}}}
		if got := Attempts(job)[0].Output == nil; got != hidden {
			t.Errorf("%q: hidden is %t", answer, got)
		}
	}
}

func TestAttemptsLoseTheirColorOnlyForDisplay(t *testing.T) {
	for stored, want := range map[client.Log]string{
		{Text: "\x1b[31mred\x1b[0m\x1b[2J"}:   "red\x1b[2J",
		{Text: "[1;31mred\x1b[0m", Cut: true}: "red",
		{Text: "1mred\x1b[0m", Cut: true}:     "red",
		{Text: "5m ago\x1b[0m"}:               "5m ago",
		{Text: "5m ago", Cut: true}:           "5m ago",
	} {
		log := stored
		got := Attempts(client.Job{History: []client.Attempt{{Log: &log, Output: &client.Output{Text: "\x1b[1mno"}}}})[0]
		if got.Log.Text != want || got.Output.Text != "no" || log != stored {
			t.Errorf("%q: got %q and %q, and the job has %q", stored.Text, got.Log.Text, got.Output.Text, log.Text)
		}
	}
}
