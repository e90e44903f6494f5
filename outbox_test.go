package workpulling

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"strings"
	"testing"
	"time"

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

func TestOutboxRowsGetTheSourcesJobIDs(t *testing.T) {
	var vectors []struct {
		Flow, UserID, UUID, Key, ContentType, Payload, JobID string
		Attributes                                           map[string]string
	}
	file, err := os.ReadFile("internal/source/testdata/job-ids.json")
	wantError(t, err, nil)
	wantError(t, json.Unmarshal(file, &vectors), nil)
	equal(t, len(vectors) > 0, true)
	for _, v := range vectors {
		headers := maps.Clone(v.Attributes)
		delete(headers, "workpulling-flow")
		if v.ContentType != "" {
			headers["content-type"] = v.ContentType
		}
		row, err := newOutboxRow(v.Flow, Job{ID: v.UserID, Headers: headers, Payload: []byte(v.Payload), Options: JobOptions{Key: v.Key}}, time.Time{})
		wantError(t, err, nil)
		if v.UserID == "" {
			row.uuid = v.UUID
		}
		equal(t, row.attributes, v.Attributes)
		equal(t, row.jobID(), v.JobID)
	}
}

func TestDefaultIDsOfAnOutboxRiseWithTheTime(t *testing.T) {
	first, second := outboxUUID(""), outboxUUID("")
	equal(t, first < second, true)
	equal(t, first[14:15], "7")
}

func TestInvalidJobLeavesTheTransactionAlone(t *testing.T) {
	text := []byte("1")
	for name, c := range map[string]struct {
		flow string
		job  Job
	}{
		"no flow":      {"", Job{Payload: text}},
		"unique":       {"shop", Job{Payload: text, Options: JobOptions{Unique: true}}},
		"priority":     {"shop", Job{Payload: text, Options: JobOptions{Priority: "urgent"}}},
		"NUL in a key": {"shop", Job{Payload: text, Options: JobOptions{Key: "a\x00"}}},
		"NUL":          {"shop", Job{Payload: []byte{0}}},
		"binary":       {"shop", Job{Payload: []byte{0xff}}},
		"empty":        {"shop", Job{}},
	} {
		t.Run(name, func(t *testing.T) {
			var tx statements
			_, err := InTx(Outbox{Flow: c.flow}, tx.Exec).Submit(t.Context(), c.job)
			wantError(t, err, ErrInvalid)
			equal(t, len(tx.queries), 0)
		})
	}
}

func TestFailedInsertNamesTheTableAndTheRemedy(t *testing.T) {
	tx := statements{err: errors.New("syntax error")}
	outbox := Outbox{Flow: "team/shop", Table: `app.Out"box`}
	_, err := InTx(outbox, tx.Exec).Submit(t.Context(), Job{Payload: []byte("1")})
	wantError(t, err, tx.err)
	equal(t, strings.Contains(err.Error(), "PostgreSQL transaction, and the table that `workpulling outbox shop --sql`"), true)
	equal(t, strings.HasPrefix(tx.queries[0], `INSERT INTO "app"."Out""box" (`), true)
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
				submitted, err := NewTask[int, int]("square", nil).Submit(ctx, InTx(Outbox{Flow: "shop"}, new(statements).Exec), 2)
				wantError(t, err, nil)
				got, err := Handle[int]{ID: submitted.ID, Client: lateFlow{err: c.answer, ready: time.Now().Add(c.lasts)}}.Result(ctx)
				if c.want == nil {
					wantError(t, err, nil)
					equal(t, got, 4)
				}
				for _, want := range c.want {
					wantError(t, err, want)
				}
			})
		})
	}
}

func TestHandleOfAnotherOutboxRowDoesNotWait(t *testing.T) {
	const id = "shop|6f9619ff-8b86-4011-b42d-00c04fc964ff|0123456789abcdef01234567"
	_, err := Handle[int]{ID: id, Client: lateFlow{err: ErrUnknown, ready: time.Now().Add(time.Minute)}}.Result(t.Context())
	wantError(t, err, ErrUnknown)
}
