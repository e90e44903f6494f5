package workpulling

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/workpulling/workpulling/internal/testkit"
)

// statements records what a transaction executes.
type statements struct {
	queries []string
	err     error
}

func (s *statements) Exec(_ context.Context, query string, _ ...any) (struct{}, error) {
	s.queries = append(s.queries, query)
	return struct{}{}, s.err
}

func TestOutboxRowHasTheIDAndTimes(t *testing.T) {
	now := time.Date(2030, 1, 2, 3, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		job  Job
		want map[string]string
	}{
		"durations": {
			Job{Options: JobOptions{Delay: time.Minute, ExpiresIn: time.Hour, Key: "k"}},
			map[string]string{"workpulling-not-before": "2030-01-02T03:01:00Z", "workpulling-expires": "2030-01-02T04:00:00Z"},
		},
		"headers": {
			Job{Headers: map[string]string{"ce-type": "a", "ce-workpullingdelay": "60"}},
			map[string]string{"ce-type": "a", "workpulling-not-before": "2030-01-02T03:01:00Z"},
		},
		"unique name": {Job{Options: JobOptions{UniqueName: "%41"}, Transactional: true}, map[string]string{"workpulling-unique": "name=%2541"}},
		"no delay":    {Job{Headers: map[string]string{"workpulling-delay": "0"}}, map[string]string{}},
		"unique": {
			Job{Options: JobOptions{Unique: true, Delay: time.Second}},
			map[string]string{"workpulling-unique": "true", "workpulling-delay": "1s"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			c.job.ID = "order é"
			c.job.Payload = []byte("1")
			row, err := newOutboxRow(c.job, now)
			wantError(t, err, nil)
			c.want["workpulling-id"] = "order é"
			equal(t, row.attributes, c.want)
			equal(t, row.key, c.job.Options.Key)
		})
	}
}

func TestPoolIsNoTransaction(t *testing.T) {
	outbox := Outbox{Flow: "shop"}
	for _, pool := range []Submitter{InTx(outbox, new(sql.DB).ExecContext), InTx(outbox, new(pgxpool.Pool).Exec)} {
		_, err := pool.Submit(t.Context(), Job{Payload: []byte("1")})
		wantError(t, err, ErrInvalid)
	}
}

func TestUniqueCallInATransactionHasNoHandle(t *testing.T) {
	tx := InTx(Outbox{Flow: "shop"}, new(statements).Exec)
	handle, err := NewTask[int, int]("square", nil).Submit(t.Context(), tx, 2, JobOptions{Unique: true})
	wantError(t, err, nil)
	equal(t, handle.ID, "")
	_, err = handle.Result(t.Context())
	wantError(t, err, ErrInvalid)
}

func TestInvalidJobLeavesTheTransactionAlone(t *testing.T) {
	text := []byte("1")
	for name, c := range map[string]struct {
		flow string
		job  Job
	}{
		"no flow":             {"", Job{Payload: text}},
		"expiring unique job": {"shop", Job{Payload: text, Options: JobOptions{Unique: true, ExpiresIn: time.Hour}}},
		"full ID":             {"shop", Job{ID: "|a|b", Payload: text}},
		"name on two routes":  {"shop", Job{Payload: text, Options: JobOptions{UniqueName: "a"}}},
		"name in a header":    {"shop", Job{Payload: text, Headers: map[string]string{"ce-workpullingunique": "name=a"}}},
		"action in a header":  {"shop", Job{Payload: text, Headers: map[string]string{actionAttribute: "cancel"}}},
		"priority":            {"shop", Job{Payload: text, Options: JobOptions{Priority: "urgent"}}},
		"NUL in a key":        {"shop", Job{Payload: text, Options: JobOptions{Key: "a\x00"}}},
		"NUL":                 {"shop", Job{Payload: []byte{0}}},
		"binary":              {"shop", Job{Payload: []byte{0xff}}},
		"empty":               {"shop", Job{}},
	} {
		t.Run(name, func(t *testing.T) {
			var tx statements
			_, err := InTx(Outbox{Flow: c.flow}, tx.Exec).Submit(t.Context(), c.job)
			wantError(t, err, ErrInvalid)
			equal(t, len(tx.queries), 0)
		})
	}
}

func TestTransactionalTaskHasOneRouteForItsNames(t *testing.T) {
	index, named := NewTask[int, int]("index", nil, TaskOptions{Transactional: true}), JobOptions{UniqueName: "article-7"}
	_, err := index.Submit(t.Context(), InTx(Outbox{Flow: "shop"}, new(statements).Exec), 7, named)
	wantError(t, err, nil)

	job, err := index.Job(7, named)
	wantError(t, err, nil)
	_, err = (&submitter{remote: true}).submitUnique(t.Context(), job)
	wantError(t, err, ErrInvalid)
	equal(t, strings.Contains(err.Error(), "needs InTx"), true)
}

func TestOnlyAnActionNeedsTheSourcesLevel(t *testing.T) {
	var executed statements
	tx, remind := InTx(Outbox{Flow: "shop"}, executed.Exec), NewTask[int, int]("remind", nil).WithID("remind-17")
	_, err := remind.Submit(t.Context(), tx, 17)
	wantError(t, err, nil)
	handle, err := remind.Replace(t.Context(), tx, 17)
	wantError(t, err, nil)
	_, err = handle.Result(t.Context())
	wantError(t, err, ErrInvalid)
	_, err = tx.Cancel(t.Context(), handle.ID, "paid")
	wantError(t, err, nil)
	for _, id := range []string{"", "|ana|17"} {
		_, err = tx.Cancel(t.Context(), id, "")
		wantError(t, err, ErrInvalid)
	}
	var checksLevel []bool
	for _, query := range executed.queries {
		checksLevel = append(checksLevel, strings.Contains(query, `"workpulling_outbox"."levels" WHERE level >= 2`))
	}
	equal(t, checksLevel, []bool{false, true, true})
}

func TestFailedInsertNamesTheTableAndTheRemedy(t *testing.T) {
	tx := statements{err: errors.New("syntax error")}
	outbox := Outbox{Flow: "team/shop", Table: `app.Out"box`}
	_, err := InTx(outbox, tx.Exec).Submit(t.Context(), Job{Payload: []byte("1")})
	wantError(t, err, tx.err)
	equal(t, strings.Contains(err.Error(), "PostgreSQL transaction, and what `workpulling outbox shop --sql`"), true)
	equal(t, strings.HasPrefix(tx.queries[0], `INSERT INTO "app"."Out""box" (`), true)
	equal(t, strings.Contains(tx.queries[0], ` FROM "app"."Out""box_flows" `), true)
}

// lateFlow answers with its error until it is ready.
type lateFlow struct {
	Submitter

	err   error
	ready time.Time
}

func (f lateFlow) WaitResult(context.Context, string) (Output, error) {
	if time.Now().Before(f.ready) {
		return Output{}, f.err
	}
	return Output{ContentType: jsonType, Body: []byte("4")}, nil
}

func TestHandleOfATransactionWaitsForTheFlow(t *testing.T) {
	for name, c := range map[string]struct {
		answer error
		lasts  time.Duration
		want   []error
	}{
		"a long outage":    {ErrUnavailable, 30 * time.Minute, nil},
		"a row that waits": {ErrUnknown, 30 * time.Minute, nil},
		"a rollback":       {ErrUnknown, 2 * time.Hour, []error{ErrUnknown, context.DeadlineExceeded}},
		"no end of outage": {ErrUnavailable, 2 * time.Hour, []error{ErrUnavailable, context.DeadlineExceeded}},
		"a missing right":  {ErrForbidden, time.Minute, []error{ErrForbidden}},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				got, err := awaitOutboxJob(ctx, lateFlow{err: c.answer, ready: time.Now().Add(c.lasts)}, "a")
				if c.want == nil {
					wantError(t, err, nil)
					equal(t, string(got.Body), "4")
				}
				for _, want := range c.want {
					wantError(t, err, want)
				}
			})
		})
	}
}
