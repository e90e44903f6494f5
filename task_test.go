package workpulling

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"testing"
	"time"
)

type mail struct {
	To string `json:"to"`
}

func echo[T any](_ context.Context, in T) (T, error) { return in, nil }

func runTask(t *testing.T, task AnyTask, name, payload string) JobRun {
	return RunJob(t.Context(), Tasks(task), Delivery{Headers: map[string]string{"ce-type": name}, Payload: []byte(payload)})
}

func TestDefaultIDsRiseWithTheTime(t *testing.T) {
	task, last := NewTask("nothing", func(context.Context, struct{}) (struct{}, error) { return struct{}{}, nil }), ""
	for range 100 {
		job, err := task.Job(struct{}{})
		if err != nil || job.ID <= last {
			t.Fatalf("the ID is %q (%v), want one above %q", job.ID, err, last)
		}
		last = job.ID
	}
}

func TestAWrapperTellsHowATaskEnded(t *testing.T) {
	type seen struct{ Last, Rejected, Delayed bool }
	failure := errors.New("no account")
	for name, c := range map[string]struct {
		attempt int
		payload string
		err     error
		want    seen
		outcome string
	}{
		"a first failure":  {1, "1", failure, seen{}, "nacked"},
		"the last attempt": {2, "1", failure, seen{Last: true}, "nacked"},
		"a rejection":      {1, "1", fmt.Errorf("charging: %w", Reject(failure)), seen{Rejected: true}, "rejected"},
		"a bad input":      {1, "{", nil, seen{Rejected: true}, "rejected"},
		"a delay":          {1, "1", RetryAfter(time.Second, failure), seen{Delayed: true}, "delayed"},
		"ErrRejected":      {1, "1", ErrRejected, seen{Rejected: true}, "rejected"},
		"ErrDelayed":       {1, "1", ErrDelayed, seen{Delayed: true}, "delayed"},
	} {
		t.Run(name, func(t *testing.T) {
			tasks := Tasks(NewTask("charge", func(context.Context, int) (int, error) { return 0, c.err }, TaskOptions{Attempts: 2}))
			var got seen
			run := RunJob(t.Context(), func(ctx context.Context, d Delivery) error {
				equal(t, CurrentJob(ctx).Attempt, 0)
				err := tasks(ctx, d)
				got = seen{CurrentJob(ctx).LastAttempt, errors.Is(err, ErrRejected), errors.Is(err, ErrDelayed)}
				return err
			}, Delivery{Attempt: c.attempt, Headers: map[string]string{"ce-type": "charge"}, Payload: []byte(c.payload)})
			equal(t, got, c.want)
			equal(t, run.Outcome, c.outcome)
		})
	}
}

func TestTaskInputs(t *testing.T) {
	for _, c := range []struct{ name, payload, outcome, reason string }{
		{"send", "{\"to\": \"a\"}\n", "confirmed", ""},
		{"send", "\ufeff{}\r\n", "confirmed", ""},
		{"send", "", "confirmed", ""},
		{"send", `{"cc": "a"}`, "delayed", "lacks a field"},
		{"send", `{"to": 1}`, "rejected", "does not fit"},
		{"send", `{} {}`, "rejected", "does not fit"},
		{"other", `{}`, "delayed", `no task "other"`},
		{"", `{}`, "rejected", "names no task"},
		{"dev.workpulling.job", `{}`, "rejected", "names no task"},
	} {
		run := runTask(t, NewTask("send", echo[mail]), c.name, c.payload)
		equal(t, run.Outcome, c.outcome)
		contains(t, run.Reason, c.reason)
	}
}

func roundTrip[T any](t *testing.T, value T, contentType, body string) {
	t.Helper()
	task := NewTask("echo", echo[T])
	job, err := task.Job(value)
	wantError(t, err, nil)
	output := RunJob(t.Context(), Tasks(task), Delivery{Job: job}).Output
	equal(t, []string{output.ContentType, string(output.Body)}, []string{contentType, body})
	got, err := decodeResult[T](output)
	wantError(t, err, nil)
	equal(t, got, value)
}

func TestTaskResults(t *testing.T) {
	roundTrip(t, mail{"a"}, jsonType, `{"to":"a"}`)
	roundTrip(t, `"ä"`, textType, `"ä"`)
	roundTrip(t, "", jsonType, `""`)
	roundTrip(t, []byte{255}, bytesType, "\xff")
	roundTrip(t, time.Unix(0, 0).UTC(), jsonType, `"1970-01-01T00:00:00Z"`)
	roundTrip(t, json.Number("1.50"), jsonType, "1.50")
	roundTrip(t, json.RawMessage(`{"a":1}`), jsonType, `{"a":1}`)
	roundTrip(t, map[int]time.Duration{1: 2}, jsonType, `{"1":2}`)
	roundTrip(t, struct{}{}, "", "")
	roundTrip[*mail](t, nil, "", "")
	_, err := decodeResult[int](Output{ContentType: textType, Body: []byte("1")})
	wantError(t, err, ErrNoResult)
	nan := NewTask("nan", func(context.Context, float64) (float64, error) { return math.NaN(), nil })
	equal(t, runTask(t, nan, "nan", "1").Outcome, "rejected")
	_, err = nan.Job(math.NaN())
	wantError(t, err, ErrInvalid)
}

func TestInvalidTasksPanic(t *testing.T) {
	remote := NewTask[int, int]("a", nil)
	for want, define := range map[string]func(){
		"two tasks":          func() { Tasks(remote.WithFunc(echo), NewTask("a", echo[mail])) },
		"no function":        func() { Tasks(remote) },
		"cannot be the name": func() { NewTask("", echo[int]) },
		"Timeout:30ns":       func() { NewTask("a", echo[int], TaskOptions{Timeout: 30}) },
		"export the fields":  func() { NewTask("a", echo[*struct{ _ string }]) },
		"at most one":        func() { NewTask("a", echo[int], TaskOptions{}, TaskOptions{}) },
	} {
		t.Run(want, func(t *testing.T) {
			defer func() { contains(t, fmt.Sprint(recover()), want) }()
			define()
		})
	}
}

func TestRunJobRecordsReports(t *testing.T) {
	run := RunJob(t.Context(), func(ctx context.Context, d Delivery) error {
		ReportProgress(ctx, float64(d.Attempt), "begun")
		return SaveCheckpoint(ctx, append(d.Checkpoint, 'b'))
	}, Delivery{Checkpoint: []byte("a")})
	equal(t, run, JobRun{Outcome: "confirmed", Progress: Progress{Percent: 1, Message: "begun"}, Checkpoint: []byte("ab")})
}
