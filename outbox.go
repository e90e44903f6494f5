package workpulling

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
	"uuid"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Outbox is the PostgreSQL table from which the JobSource with a flow's name takes that flow's jobs.
// `workpulling outbox FLOW` prints both.
type Outbox struct {
	// Flow is the flow's name, as for [Connect].
	Flow string
	// Table is "table" or "schema.table" (workpulling_outbox). Each flow needs its own.
	Table string
	// Client is needed only to read results.
	Client *Client
}

// InTx returns a Submitter that inserts jobs into an outbox, and contacts only the database. A job runs if the
// transaction commits, even if its flow is down until later. exec is the transaction's ExecContext in database/sql,
// or its Exec in pgx. That of a database or a pool would commit the job at once.
//
// The job's ID becomes a part of a longer one, which is in the receipt, and merges only jobs that are equal in all
// but their trace. A delay counts from when the flow takes the job. The payload must be text, and Unique is ErrInvalid.
func InTx[R any](outbox Outbox, exec func(ctx context.Context, query string, args ...any) (R, error)) Submitter {
	return txSubmitter{outbox: outbox, exec: func(ctx context.Context, query string, args ...any) error {
		_, err := exec(ctx, query, args...)
		return err
	}}
}

type txSubmitter struct {
	outbox Outbox
	exec   func(ctx context.Context, query string, args ...any) error
}

// Submit implements Submitter. It checks the job first, because a statement that fails aborts the transaction.
func (s txSubmitter) Submit(ctx context.Context, job Job) (Receipt, error) {
	reference := flowReference.FindStringSubmatch(s.outbox.Flow)
	if reference == nil {
		return Receipt{}, fmt.Errorf("%w: Outbox.Flow must be a flow's name, and is %q", ErrInvalid, s.outbox.Flow)
	}
	row, err := newOutboxRow(reference[2], job, time.Now()) //nolint:forbidigo // only orders the IDs
	if err != nil {
		return Receipt{}, translated(err)
	}
	attributes, _ := json.Marshal(row.attributes) // strings always encode
	table := cmp.Or(s.outbox.Table, "workpulling_outbox")
	quoted := `"` + strings.NewReplacer(`"`, `""`, `.`, `"."`).Replace(table) + `"`
	// Only PostgreSQL has these casts, so another database refuses the statement.
	insert := "INSERT INTO " + quoted + " (id, payload, content_type, key, attributes)" +
		" VALUES ($1::text::uuid, $2::text, nullif($3, ''), nullif($4, ''), $5::text::jsonb)"
	if err := s.exec(ctx, insert, row.uuid, row.payload, row.contentType, row.key, string(attributes)); err != nil {
		return Receipt{}, fmt.Errorf("workpulling: inserting a job into %s: %w; this needs an open PostgreSQL transaction, "+
			"and the table that `workpulling outbox %s --sql` prints", table, err, row.flow)
	}
	return Receipt{ID: row.jobID(), Verdict: Stored}, nil
}

// WaitResult implements Submitter.
func (s txSubmitter) WaitResult(ctx context.Context, id string) (Output, error) {
	if s.outbox.Client == nil {
		return Output{}, errors.New("workpulling: to read a result, set Outbox.Client")
	}
	return s.outbox.Client.WaitResult(ctx, id)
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
				"check that `workpulling status` lists a source with the flow's name, which reads that table", ErrUnknown)
		}
		return Output{}, errors.Join(err, ctx.Err())
	}
}

// outboxRow is a job in an outbox.
type outboxRow struct {
	flow, uuid, payload, contentType, key string
	attributes                            map[string]string
}

func newOutboxRow(flow string, job Job, now time.Time) (outboxRow, error) {
	if job.Options.isUnique() {
		return outboxRow{}, fmt.Errorf("%w: a job in a transaction cannot be Unique", protocol.ErrInvalid)
	}
	if !utf8.Valid(job.Payload) || bytes.ContainsRune(job.Payload, 0) {
		return outboxRow{}, fmt.Errorf("%w: the payload of a job in a transaction must be UTF-8 text without NUL", protocol.ErrInvalid)
	}
	headers := map[string]string{}
	maps.Copy(headers, job.Options.addTo(job.Headers))
	row := outboxRow{
		flow: flow, uuid: outboxUUID(job.ID), payload: string(job.Payload),
		contentType: headers[protocol.HeaderContentType], key: headers[protocol.HeaderKey],
	}
	wire := protocol.Job{MessageID: row.uuid, Headers: headers, Payload: job.Payload}
	if err := wire.Validate(protocol.MaxPayloadBytes); err != nil {
		return outboxRow{}, err
	}
	if _, err := protocol.ParseSchedule(headers, now); err != nil {
		return outboxRow{}, err
	}
	delete(headers, protocol.HeaderContentType)
	delete(headers, protocol.HeaderKey)
	headers["workpulling-flow"] = flow // the source of another flow sets the row aside
	row.attributes = headers
	return row, nil
}

// outboxUUID derives a UUID of version 8 from the user's ID. Without one, it returns one of version 7, which rises with the time.
func outboxUUID(id string) string {
	if id == "" {
		return uuid.NewV7().String()
	}
	b := sha256.Sum256([]byte(id))
	b[6] = 0x80 | b[6]&0x0f // the version
	b[8] = 0x80 | b[8]&0x0f // the variant
	return uuid.UUID(b[:16]).String()
}

// jobID returns the ID that the flow's source will give the row's job. It must agree with idOf in internal/source.
func (r outboxRow) jobID() string {
	const generation = ""
	fields := []string{r.flow, generation, r.uuid, r.key, r.contentType}
	for _, name := range slices.Sorted(maps.Keys(r.attributes)) {
		if bare := strings.TrimPrefix(name, protocol.HeaderCloudEvent); bare != protocol.HeaderTraceParent && bare != protocol.HeaderTraceState {
			fields = append(fields, name, r.attributes[name])
		}
	}
	sum := sha256.New()
	for _, field := range fields {
		fmt.Fprintf(sum, "%d:%s", len(field), field)
	}
	fmt.Fprint(sum, ".", r.payload)
	return fmt.Sprintf("%s|%s|%x", r.flow, r.uuid, sum.Sum(nil)[:12])
}

// outboxJobID matches what jobID returns, but not the job of a row with the table's default id, whose version is 4.
var outboxJobID = regexp.MustCompile(`^[a-z0-9-]+\|[0-9a-f-]{14}[78][0-9a-f-]{21}\|[0-9a-f]{24}$`)
