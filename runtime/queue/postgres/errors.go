package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/workpulling/workpulling/runtime/queue"
)

// classifyError maps err to the queue's contract: the context's error, queue.ErrConflict,
// queue.ErrFull or a retriable error. It redacts the connection string.
func (q *Queue) classifyError(ctx context.Context, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case queue.Terminal(err):
		return err
	}
	lacksPart := sqlState(err) == undefinedTable || sqlState(err) == undefinedColumn
	if outdated := q.outdated.Load(); outdated != nil && lacksPart {
		return *outdated
	}
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && isConflictCode(pgErr.Code) {
		err = fmt.Errorf("%w: %w", queue.ErrConflict, err)
	}
	if code := sqlState(err); code == diskFull || code == readOnly {
		err = fmt.Errorf("%w: %w", queue.ErrFull, err)
	}
	return q.redactor.redact(err)
}

// isConflictCode reports whether a SQLSTATE means that the data or schema is wrong. All other classes
// (connection, resources, operator intervention, privileges, serialization) are retriable.
func isConflictCode(code string) bool {
	switch code {
	case undefinedTable, undefinedColumn, "42804", "42883", "3F000": // a table, column, type, function or schema is missing or changed
		return true
	case dataCorrupted, "XX002": // data or an index is damaged
		return true
	}
	return strings.HasPrefix(code, "22") || strings.HasPrefix(code, "23") // a value or a constraint
}

// SQLSTATE codes. The server reports them before the commit, so nothing has been written.
const (
	divisionByZero        = "22012" // statements.updateFlow found a changed row
	uniqueViolation       = "23505" // an id was wrongly assumed to be new
	dataCorrupted         = "XX001"
	lockTimeout           = "55P03"
	deadlock              = "40P01"
	insufficientPrivilege = "42501"
	undefinedTable        = "42P01"
	undefinedColumn       = "42703"
	diskFull              = "53100"
	readOnly              = "25006" // by a setting, such as providers choose when the disk is full
)

// sqlState returns the SQLSTATE of an error of severity ERROR, or "". It ignores FATAL and PANIC: a
// server without room for its WAL panics with disk_full, possibly after logging the commit.
func sqlState(err error) string {
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.SeverityUnlocalized == "ERROR" {
		return pgErr.Code
	}
	return ""
}

var errFlowGone = fmt.Errorf("%w: the flow's row is gone", queue.ErrConflict)

// errStandby rejects a server that has not been promoted. Even its reads could be stale.
var errStandby = fmt.Errorf("%w: the server is a standby", queue.ErrFull)

// connectCause reduces the driver's list of attempts to the distinct causes. With sslmode=prefer each
// address is tried with TLS and without, and a server without TLS is then not the problem.
func connectCause(err error) error {
	list, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return err
	}
	var causes []error
	attempts := list.Unwrap()
	for i, attempt := range attempts {
		address, text, _ := strings.Cut(attempt.Error(), " ")
		retried := i+1 < len(attempts) && strings.HasPrefix(attempts[i+1].Error(), address+" ")
		if !retried || !strings.HasSuffix(text, "server refused TLS connection") && attempt.Error() != attempts[i+1].Error() {
			causes = append(causes, attempt)
		}
	}
	return errors.Join(causes...)
}

// redactor keeps the connection string out of errors.
type redactor struct{ password string }

// redact strips the connection settings from a driver error, and replaces the whole text if it
// contains the password.
func (r redactor) redact(err error) error {
	if err == nil {
		return nil
	}
	if failed, ok := errors.AsType[*pgconn.ConnectError](err); ok {
		err = fmt.Errorf("connecting: %w", connectCause(failed.Unwrap()))
	}
	if _, ok := errors.AsType[*pgconn.ParseConfigError](err); ok {
		return ErrConnectionString
	}
	if r.password != "" && strings.Contains(err.Error(), r.password) {
		return errors.New("postgres queue: an error whose text is not shown, because it holds the password")
	}
	return err
}
