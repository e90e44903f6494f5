package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/workpulling/workpulling/runtime/queue"
)

// classifyError gives an error its place in the contract: the end of the caller's context, a conflict, or retriable.
func (q *Queue) classifyError(ctx context.Context, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case queue.Terminal(err):
		return err
	}
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && isConflictCode(pgErr.Code) {
		err = fmt.Errorf("%w: %w", queue.ErrConflict, err)
	}
	if code := sqlState(err); code == diskFull || code == readOnly {
		err = fmt.Errorf("%w: %w", queue.ErrFull, err)
	}
	return q.redactor.redact(err)
}

// isConflictCode tells whether a server's error code says that the data or the tables are not what they must be. All others
// (connection, resources, operator intervention, rights, serialisation, deadlock) may be gone at the next try.
func isConflictCode(code string) bool {
	switch code {
	case "42P01", "42703", "42804", "42883", "3F000": // a table, column, type, function or schema is gone or another
		return true
	case dataCorrupted, "XX002": // data or an index is damaged
		return true
	}
	return strings.HasPrefix(code, "22") || strings.HasPrefix(code, "23") // a value or a constraint
}

// What the server says of a transaction that does not happen. It says so before a commit.
const (
	divisionByZero        = "22012" // of the division by zero in statements.turn: it rests on what is not so
	uniqueViolation       = "23505" // an id that was taken for new
	dataCorrupted         = "XX001"
	lockTimeout           = "55P03"
	deadlock              = "40P01"
	insufficientPrivilege = "42501"
	diskFull              = "53100"
	readOnly              = "25006" // by a setting, such as providers choose when the disk is full
)

// sqlState is the code of a server's error. What ends its process is none: a server that finds no room for its write-ahead log panics with the
// code of a full disk, and may have the commit in it by then.
func sqlState(err error) string {
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.SeverityUnlocalized == "ERROR" {
		return pgErr.Code
	}
	return ""
}

var errFlowGone = fmt.Errorf("%w: the flow's row is gone", queue.ErrConflict)

// errStandby says the same of a server that has to be promoted first. It would also answer reads, with what it has heard so far.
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

// redact cuts what the driver says about the connection's settings off an error, and the whole text if it shows the password.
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
