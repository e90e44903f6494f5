package workpulling

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"reflect"
	"runtime"
	"strings"
	"time"
	"unicode/utf8"
	"uuid"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/base/timetext"
	"github.com/workpulling/workpulling/runtime/jobid"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// Outbox is the PostgreSQL table from which a JobSource takes a flow's jobs.
// `workpulling outbox FLOW` prints both.
type Outbox struct {
	// Flow is the flow's name, as for [Connect].
	Flow string
	// Table is "table" or "schema.table" (workpulling_outbox.jobs). Flows can share one.
	Table string
	// Client is needed only to read results.
	Client *Client
}

// tables returns the names of the table and of its registry of flows.
func (o Outbox) tables() (table, registry string) {
	const schema = "workpulling_outbox"
	switch o.Table {
	case "", schema, schema + ".jobs":
		return schema + ".jobs", schema + ".flows"
	}
	return o.Table, o.Table + "_flows"
}

// InTx returns a Submitter that inserts jobs into an outbox, and contacts only the database. A job runs if the
// transaction commits, even if its flow is down until later. exec is the transaction's ExecContext in database/sql,
// or its Exec in pgx. That of a *sql.DB or a pgxpool.Pool would commit the job at once, and is ErrInvalid.
//
// The job is the same as without a transaction, but its payload must be text, and its ID cannot begin with "|".
// The receipt of a unique job has no ID, because the flow chooses the job after the commit.
func InTx[R any](outbox Outbox, exec func(ctx context.Context, query string, args ...any) (R, error)) Submitter {
	return txSubmitter{outbox: outbox, isPool: isPoolMethod(exec), exec: func(ctx context.Context, query string, args ...any) error {
		_, err := exec(ctx, query, args...)
		return err
	}}
}

// isPoolMethod goes by the function's name, because a method value does not show its receiver.
func isPoolMethod(exec any) bool {
	name := runtime.FuncForPC(reflect.ValueOf(exec).Pointer()).Name()
	return strings.HasPrefix(name, "database/sql.(*DB).") || strings.Contains(name, "/pgxpool.(*Pool).")
}

type txSubmitter struct {
	outbox Outbox
	isPool bool
	exec   func(ctx context.Context, query string, args ...any) error
	// submitted is the job of a Handle, if its caller has chosen the ID.
	submitted *Job
}

// outboxInsert fails at the id's cast unless a source has registered the flow. Only PostgreSQL has these
// casts, so another database refuses it.
const outboxInsert = `INSERT INTO %s (id, payload, content_type, key, attributes) VALUES (coalesce(` +
	`(SELECT gen_random_uuid()::text FROM %s WHERE name = $1::text), ` +
	`'no JobSource reads this outbox for the flow ' || $1::text)::uuid, ` +
	`$2::text, nullif($3, ''), nullif($4, ''), $5::text::jsonb)`

// Submit implements Submitter. It checks the job first, because a statement that fails aborts the transaction.
func (s txSubmitter) Submit(ctx context.Context, job Job) (Receipt, error) {
	if s.isPool {
		return Receipt{}, fmt.Errorf("%w: a pool would write outside the transaction; give InTx the transaction's method", ErrInvalid)
	}
	reference := flowReference.FindStringSubmatch(s.outbox.Flow)
	if reference == nil {
		return Receipt{}, fmt.Errorf("%w: Outbox.Flow must be a flow's name, and is %q", ErrInvalid, s.outbox.Flow)
	}
	flow := reference[2]
	job.ID = cmp.Or(job.ID, uuid.NewV7().String())
	row, err := newOutboxRow(flow, job, time.Now()) //nolint:forbidigo // a delay counts from the call
	if err != nil {
		return Receipt{}, translated(err)
	}
	attributes, _ := json.Marshal(row.attributes) // strings always encode
	table, registry := s.outbox.tables()
	insert := fmt.Sprintf(outboxInsert, quoteTable(table), quoteTable(registry))
	if err := s.exec(ctx, insert, flow, string(job.Payload), row.contentType, row.key, string(attributes)); err != nil {
		return Receipt{}, fmt.Errorf("workpulling: inserting a job into %s: %w; this needs an open PostgreSQL transaction, "+
			"and what `workpulling outbox %[3]s --sql` and `workpulling outbox %[3]s` print", table, err, flow)
	}
	if protocol.UniqueOf(row.attributes) != "" {
		return Receipt{Verdict: Stored}, nil
	}
	return Receipt{ID: job.ID, Verdict: Stored}, nil
}

func quoteTable(name string) string {
	return `"` + strings.NewReplacer(`"`, `""`, `.`, `"."`).Replace(name) + `"`
}

// WaitResult implements Submitter.
func (s txSubmitter) WaitResult(ctx context.Context, id string) (Output, error) {
	output, err := s.awaitResult(ctx, id)
	if err != nil || s.submitted == nil || s.submitted.ID != id {
		return output, err
	}
	// The insert could not know whether another job had the ID.
	job := s.submitted
	_, err = s.outbox.Client.jobs.CompareJob(ctx, &pb.CompareJobRequest{MessageId: id, Headers: job.Options.addTo(job.Headers), Payload: job.Payload})
	if err != nil {
		return Output{}, callError(ctx, err)
	}
	return output, nil
}

func (s txSubmitter) awaitResult(ctx context.Context, id string) (Output, error) {
	if id == "" {
		return Output{}, fmt.Errorf("%w: a unique call in a transaction has no handle, because the flow chooses its job "+
			"after the commit; to follow the job, submit it without a transaction", ErrInvalid)
	}
	if s.outbox.Client == nil {
		return Output{}, errors.New("workpulling: to read a result, set Outbox.Client")
	}
	if s.outbox.Client.forbidsWait(ctx) {
		output, err := s.outbox.Client.WaitResult(ctx, id)
		if errors.Is(err, ErrUnknown) {
			err = errWaitInJob
		}
		return output, err
	}
	return awaitOutboxJob(ctx, s.outbox.Client, id)
}

// awaitOutboxJob is WaitResult for a job that may still be in the table.
func awaitOutboxJob(ctx context.Context, client Submitter, id string) (Output, error) {
	delays := backoff.Exponential{Initial: 20 * time.Millisecond, Max: time.Second}
	unknown := false
	for {
		output, err := client.WaitResult(ctx, id)
		if !errors.Is(err, ErrUnknown) && !errors.Is(err, ErrUnavailable) {
			return output, err
		}
		if ctx.Err() == nil {
			unknown = errors.Is(err, ErrUnknown)
		}
		if delays.Wait(ctx) {
			continue
		}
		if unknown {
			err = fmt.Errorf("%w: its transaction is open or was rolled back, or its row waits in the outbox; "+
				"`workpulling status` shows the flow's source", ErrUnknown)
		}
		return Output{}, errors.Join(err, ctx.Err())
	}
}

// outboxRow is a job in an outbox, without its payload.
type outboxRow struct {
	contentType, key string
	attributes       map[string]string
}

func newOutboxRow(flow string, job Job, now time.Time) (outboxRow, error) {
	if strings.HasPrefix(job.ID, jobid.Separator) {
		return outboxRow{}, fmt.Errorf("%w: the ID of a job in a transaction cannot begin with %s", protocol.ErrInvalid, jobid.Separator)
	}
	if !utf8.Valid(job.Payload) || bytes.ContainsRune(job.Payload, 0) {
		return outboxRow{}, fmt.Errorf("%w: the payload of a job in a transaction must be UTF-8 text without NUL", protocol.ErrInvalid)
	}
	headers := map[string]string{}
	maps.Copy(headers, job.Options.addTo(job.Headers))
	if job.Options.Unique && protocol.UniqueOf(headers) == "" {
		headers[protocol.HeaderUnique] = "true"
	}
	wire := protocol.Job{MessageID: job.ID, Headers: headers, Payload: job.Payload}
	if err := wire.Validate(protocol.MaxPayloadBytes); err != nil {
		return outboxRow{}, err
	}
	if err := fixTimes(headers, now); err != nil {
		return outboxRow{}, err
	}
	row := outboxRow{contentType: headers[protocol.HeaderContentType], key: headers[protocol.HeaderKey], attributes: headers}
	delete(headers, protocol.HeaderContentType)
	delete(headers, protocol.HeaderKey)
	if unique := headers[protocol.HeaderUnique]; unique != "" {
		headers[protocol.HeaderUnique] = url.PathEscape(unique) // the source reads it like an HTTP header
	}
	headers["workpulling-flow"] = flow
	headers["workpulling-id"] = job.ID
	return row, nil
}

// fixTimes checks the scheduling options, and turns their durations into times, because a row can wait in its
// table. A unique job takes no time, so it keeps its delay.
func fixTimes(headers map[string]string, now time.Time) error {
	schedule, err := protocol.ParseSchedule(headers, now)
	if err != nil {
		return err
	}
	isUnique := protocol.UniqueOf(headers) != ""
	for name := range maps.Clone(headers) {
		switch option := protocol.OptionOf(name); {
		case isUnique && (option == protocol.HeaderNotBefore || option == protocol.HeaderExpires):
			return fmt.Errorf("%w: a unique job can have a delay, but not the option %s", protocol.ErrInvalid, option)
		case option == protocol.HeaderExpires:
			headers[name] = timetext.FormatTime(schedule.Expires)
		case option == protocol.HeaderDelay && !isUnique:
			delete(headers, name)
			if schedule != nil && !schedule.NotBefore.IsZero() {
				headers[protocol.HeaderNotBefore] = timetext.FormatTime(schedule.NotBefore)
			}
		}
	}
	return nil
}
