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

// tables returns the names of the table, of its registry of flows, and of their sources' levels.
func (o Outbox) tables() (table, registry, levels string) {
	const schema = "workpulling_outbox"
	switch o.Table {
	case "", schema, schema + ".jobs":
		return schema + ".jobs", schema + ".flows", schema + ".levels"
	}
	return o.Table, o.Table + "_flows", o.Table + "_levels"
}

// Tx is the result of [InTx]. The flow carries out the calls for one ID or UniqueName in their order, after the
// commit. Lookup and WaitResult ask Outbox.Client.
type Tx interface {
	Replacer
	// Cancel cancels a job of the flow's app. An unknown ID is no error, and the Cancellation is always empty.
	Cancel(ctx context.Context, id, reason string) (Cancellation, error)
}

// InTx returns a Tx that inserts jobs into an outbox, and contacts only the database. A job runs if the
// transaction commits, even if its flow is down until later. exec is the transaction's ExecContext in database/sql,
// or its Exec in pgx. That of a *sql.DB or a pgxpool.Pool would commit the job at once, and is ErrInvalid.
//
// The job is the same as without a transaction, but its payload must be text, and its ID cannot begin with "|".
// The receipt of a unique job has no ID, because the flow chooses the job after the commit. A UniqueName
// needs TaskOptions.Transactional.
func InTx[R any](outbox Outbox, exec func(ctx context.Context, query string, args ...any) (R, error)) Tx {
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
	// replaced is the ID of a Handle from Replace.
	replaced string
}

// outboxInsert fails at the id's cast unless a source has registered the flow. Only PostgreSQL has these
// casts, so another database refuses it.
const outboxInsert = `INSERT INTO %s (id, payload, content_type, key, attributes) VALUES (coalesce(` +
	`(SELECT gen_random_uuid()::text FROM %s WHERE name = $1::text%s), ` +
	`'no JobSource reads this outbox for the flow ' || $1::text)::uuid, ` +
	`$2::text, nullif($3, ''), nullif($4, ''), $5::text::jsonb)`

// actionAttribute makes a row a cancellation or a replacement.
const actionAttribute = "@action"

var errNoOutboxClient = errors.New("workpulling: to read a job's result or status, set Outbox.Client")

// Submit implements Submitter. It checks the job first, because a statement that fails aborts the transaction.
func (s txSubmitter) Submit(ctx context.Context, job Job) (Receipt, error) {
	job.ID = cmp.Or(job.ID, uuid.NewV7().String())
	row, err := newOutboxRow(job, time.Now()) //nolint:forbidigo // a delay counts from the call
	if err != nil {
		return Receipt{}, translated(err)
	}
	if err := s.insert(ctx, row); err != nil {
		return Receipt{}, err
	}
	if protocol.UniqueOf(row.attributes) != "" {
		return Receipt{Verdict: Stored}, nil
	}
	return Receipt{ID: job.ID, Verdict: Stored}, nil
}

// Replace implements Replacer.
func (s txSubmitter) Replace(ctx context.Context, job Job) (Receipt, error) {
	if job.Options.isUnique() {
		return Receipt{}, translated(errUniqueNeedsSubmit)
	}
	row, err := newOutboxRow(job, time.Now()) //nolint:forbidigo // a delay counts from the call
	if err != nil {
		return Receipt{}, translated(err)
	}
	row.attributes[actionAttribute] = "replace"
	if err := s.insert(ctx, row); err != nil {
		return Receipt{}, err
	}
	return Receipt{ID: job.ID, Verdict: Stored}, nil
}

// Cancel implements Tx.
func (s txSubmitter) Cancel(ctx context.Context, id, reason string) (Cancellation, error) {
	if err := protocol.CheckID("message id", id); err != nil {
		return Cancellation{}, translated(err)
	}
	if strings.HasPrefix(id, jobid.Separator) && !jobid.IsHash(id) { // the source would not tell if the job is another's
		return Cancellation{}, fmt.Errorf("%w: a transaction cannot cancel an ID that begins with %s; use a Client", ErrInvalid, jobid.Separator)
	}
	return Cancellation{}, s.insert(ctx, outboxRow{
		payload:    strings.ReplaceAll(protocol.ClipReason(reason), "\x00", "?"),
		attributes: map[string]string{jobid.KeyHeader: id, actionAttribute: "cancel"},
	})
}

// Lookup implements Replacer.
func (s txSubmitter) Lookup(ctx context.Context, id string) (JobStatus, error) {
	if s.outbox.Client == nil {
		return JobStatus{}, errNoOutboxClient
	}
	return s.outbox.Client.Lookup(ctx, id)
}

func (s txSubmitter) insert(ctx context.Context, row outboxRow) error {
	if s.isPool {
		return fmt.Errorf("%w: a pool would write outside the transaction; give InTx the transaction's method", ErrInvalid)
	}
	reference := flowReference.FindStringSubmatch(s.outbox.Flow)
	if reference == nil {
		return fmt.Errorf("%w: Outbox.Flow must be a flow's name, and is %q", ErrInvalid, s.outbox.Flow)
	}
	flow := reference[2]
	row.attributes["workpulling-flow"] = flow
	attributes, _ := json.Marshal(row.attributes) // strings always encode
	table, registry, levels := s.outbox.tables()
	levelCheck, needs := "", "an open PostgreSQL transaction"
	if row.attributes[actionAttribute] != "" {
		levelCheck = fmt.Sprintf(" AND name IN (SELECT flow FROM %s WHERE level >= %d)", quoteTable(levels), protocol.OutboxActionLevel)
		needs = "a source and a producer of 0.9 or later, " + needs
	}
	insert := fmt.Sprintf(outboxInsert, quoteTable(table), quoteTable(registry), levelCheck)
	if err := s.exec(ctx, insert, flow, row.payload, row.contentType, row.key, string(attributes)); err != nil {
		return fmt.Errorf("workpulling: inserting a row into %s: %w; this needs %s, "+
			"and what `workpulling outbox %[4]s --sql` and `workpulling outbox %[4]s` print", table, err, needs, flow)
	}
	return nil
}

func quoteTable(name string) string {
	return `"` + strings.NewReplacer(`"`, `""`, `.`, `"."`).Replace(name) + `"`
}

// WaitResult implements Submitter.
func (s txSubmitter) WaitResult(ctx context.Context, id string) (Output, error) {
	if id != "" && id == s.replaced {
		return Output{}, fmt.Errorf("%w: a replacement in a transaction cannot be awaited, because the flow has the earlier job "+
			"until it reads the row; to follow the job, replace it without a transaction", ErrInvalid)
	}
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
		return Output{}, errNoOutboxClient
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

// outboxRow is a job or a cancellation in an outbox.
type outboxRow struct {
	contentType, key, payload string
	attributes                map[string]string
}

func newOutboxRow(job Job, now time.Time) (outboxRow, error) {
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
	if strings.HasPrefix(protocol.UniqueOf(headers), protocol.UniqueNamePrefix) && !job.Transactional {
		return outboxRow{}, fmt.Errorf("%w: a direct call with this UniqueName could overtake the one in the transaction; "+
			"set Transactional in the TaskOptions, or in a Job without a task", protocol.ErrInvalid)
	}
	wire := protocol.Job{MessageID: job.ID, Headers: headers, Payload: job.Payload}
	if err := wire.Validate(protocol.MaxPayloadBytes); err != nil {
		return outboxRow{}, err
	}
	if err := fixTimes(headers, now); err != nil {
		return outboxRow{}, err
	}
	row := outboxRow{contentType: headers[protocol.HeaderContentType], key: headers[protocol.HeaderKey], payload: string(job.Payload), attributes: headers}
	delete(headers, protocol.HeaderContentType)
	delete(headers, protocol.HeaderKey)
	if unique := headers[protocol.HeaderUnique]; unique != "" {
		headers[protocol.HeaderUnique] = url.PathEscape(unique) // the source reads it like an HTTP header
	}
	headers[jobid.KeyHeader] = job.ID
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
