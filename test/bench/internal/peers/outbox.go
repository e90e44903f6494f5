package peers

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source/outbox"
	"github.com/workpulling/workpulling/test/bench/internal/postgresserver"
	"github.com/workpulling/workpulling/test/bench/internal/trial"
)

// Outbox is the outbox table of a JobSource with the plainest consumer that loses no row.
type Outbox struct{}

const outboxBatch = 128

// Name implements trial.System.
func (*Outbox) Name() string { return "outbox" }

// Settings implements trial.System.
func (*Outbox) Settings() string {
	return fmt.Sprintf("%s; each worker deletes up to %d unlocked rows, handles them and commits", postgresserver.Settings(), outboxBatch)
}

// Available implements trial.System.
func (*Outbox) Available() error { return postgresserver.Available() }

// Processes implements trial.System.
func (*Outbox) Processes(s *trial.Stage) []trial.Process { return new(River).Processes(s) }

// Serve implements trial.System.
func (*Outbox) Serve(ctx context.Context, s *trial.Stage, _ string) (func() error, error) {
	stop, err := postgresserver.Serve(ctx, s, toldDatabase)
	if err != nil {
		return nil, err
	}
	pool, err := openPool(ctx, s)
	if err == nil {
		defer pool.Close()
		_, err = pool.Exec(ctx, strings.Replace(outbox.SQL("", ""), "text NOT NULL", "bytea NOT NULL", 1))
	}
	if err != nil {
		return nil, errors.Join(err, stop())
	}
	return stop, nil
}

// Source implements ours.Broker.
func (*Outbox) Source(s *trial.Stage) (runtimeconfig.Source, string, error) {
	url, err := s.Told(toldDatabase)
	return runtimeconfig.Source{PostgreSQL: &runtimeconfig.PostgreSQLSource{}}, url, err
}

// Produce implements trial.System.
func (*Outbox) Produce(ctx context.Context, s *trial.Stage) (trial.Submitter, error) {
	pool, err := openPool(ctx, s)
	return outboxSubmitter{pool}, err
}

type outboxSubmitter struct{ pool *pgxpool.Pool }

// Pace implements trial.Submitter.
func (outboxSubmitter) Pace() trial.Pace { return trial.Pace{Callers: 4, Batch: outboxBatch} }

// Close implements trial.Submitter.
func (o outboxSubmitter) Close() error {
	o.pool.Close()
	return nil
}

// Submit implements trial.Submitter.
func (o outboxSubmitter) Submit(ctx context.Context, jobs []trial.Job) error {
	payloads := make([][]byte, len(jobs))
	for i, job := range jobs {
		payloads[i] = job.Payload
	}
	_, err := o.pool.Exec(ctx, "INSERT INTO workpulling_outbox.jobs (payload) SELECT unnest($1::bytea[])", payloads)
	return err
}

// Consume implements trial.System.
func (*Outbox) Consume(ctx context.Context, s *trial.Stage, _ int, handle func([]byte)) (func() error, error) {
	pool, err := openPool(ctx, s)
	if err != nil {
		return nil, err
	}
	ctx = context.WithoutCancel(ctx)
	stopped, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		defer close(ended)
		defer pool.Close()
		for {
			taken, err := takeRows(ctx, pool, handle)
			if err != nil {
				ended <- err
				return
			}
			if taken > 0 {
				continue
			}
			select {
			case <-stopped:
				return
			case <-time.After(10 * time.Millisecond):
			}
		}
	}()
	return func() error {
		close(stopped)
		return <-ended
	}, nil
}

func takeRows(ctx context.Context, pool *pgxpool.Pool, handle func([]byte)) (taken int, err error) {
	err = pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		rows, _ := tx.Query(ctx, `DELETE FROM workpulling_outbox.jobs WHERE position = ANY (ARRAY (
			SELECT position FROM workpulling_outbox.jobs ORDER BY position LIMIT $1 FOR UPDATE SKIP LOCKED)) RETURNING payload`, outboxBatch)
		payloads, err := pgx.CollectRows(rows, pgx.RowTo[[]byte])
		for _, payload := range payloads {
			handle(payload)
		}
		taken = len(payloads)
		return err
	})
	return taken, err
}
