package postgres

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/workpulling/workpulling/internal/base/pgconfig"
)

// connect returns a Queue with a connection pool but no committer. It waits for no connection.
func connect(ctx context.Context, options Options) (*Queue, error) {
	config, fsyncOptional, err := pgconfig.Parse(options.ConnString, ErrConnectionString)
	if err != nil {
		return nil, err
	}
	if options.MaxConnections > 0 {
		config.MaxConns = int32(min(options.MaxConnections, 1<<16))
	}
	config.MaxConns = max(config.MaxConns, minConnections)
	if config.ConnConfig.RuntimeParams["application_name"] == "" {
		config.ConnConfig.RuntimeParams["application_name"] = "workpulling"
	}
	config.ConnConfig.OnNotice = recordWarning
	// Behind a pooler each transaction may get another session, which lacks named prepared statements.
	// The first connection finds that out, and is replaced by one that does without them.
	var pooled atomic.Bool
	config.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error {
		if pooled.Load() && c.DefaultQueryExecMode == pgx.QueryExecModeCacheStatement {
			c.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
		}
		return nil
	}
	config.PrepareConn = func(_ context.Context, conn *pgx.Conn) (bool, error) { return !conn.IsClosed(), nil }
	config.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		ctx, cancel := context.WithTimeout(ctx, config.ConnConfig.ConnectTimeout)
		defer cancel()
		registerVectorCodec(conn.TypeMap())
		conn.PgConn().CustomData()[allowFsyncOff] = fsyncOptional
		direct, err := probe(ctx, conn)
		switch {
		case err != nil:
			return err
		case direct:
			return enableKeepalives(ctx, conn)
		case conn.Config().DefaultQueryExecMode == pgx.QueryExecModeCacheStatement:
			pooled.Store(true)
			return conn.Close(ctx)
		}
		return nil
	}
	secrets := redactor{password: config.ConnConfig.Password}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, secrets.redact(fmt.Errorf("making the connection pool: %w", err))
	}
	return &Queue{pool: pool, redactor: secrets, name: options.Flow, sql: statementsOf(cmp.Or(options.Schema, DefaultSchema), additions{features: true, outcomes: true})}, nil
}

// closeIfAbandoned closes the socket of a connection that the driver has given up. The driver would
// wait 15 s for the server to do so, while the server waits for the rest of an interrupted write, and
// holds the flow's lock.
func closeIfAbandoned(conn *pgconn.PgConn) {
	if !conn.IsClosed() {
		return
	}
	socket := conn.Conn()
	if secure, ok := socket.(*tls.Conn); ok {
		socket = secure.NetConn() // closing TLS writes, and so can block
	}
	_ = socket.Close() // the driver may have been first
}

// keepaliveSettings make the server detect a dead client sooner. Some platforms lack them.
var keepaliveSettings = []string{
	`SET client_connection_check_interval = '5s'`,
	`SET tcp_keepalives_idle = 5`, `SET tcp_keepalives_interval = 5`, `SET tcp_keepalives_count = 3`,
	`SET tcp_user_timeout = '15s'`,
}

// lastWarningKey is the key of the server's last warning in a connection's custom data.
const lastWarningKey = "workpulling warning"

// recordWarning stores a warning with its connection. A warning at COMMIT means that the wait for a
// synchronous standby was cancelled, so the commit's outcome counts as unknown.
func recordWarning(conn *pgconn.PgConn, notice *pgconn.Notice) {
	if notice.SeverityUnlocalized == "WARNING" {
		conn.CustomData()[lastWarningKey] = notice.Message
	}
}

// takeWarning returns and clears the connection's last warning.
func takeWarning(conn *pgconn.PgConn) string {
	warning, _ := conn.CustomData()[lastWarningKey].(string)
	delete(conn.CustomData(), lastWarningKey)
	return warning
}

// probe checks the server, and reports whether the connection has a session of its own. A pooler
// gives its clients a process id that it made up.
func probe(ctx context.Context, conn *pgx.Conn) (direct bool, err error) {
	var pid int64
	rows, err := conn.Query(ctx, `SELECT `+serverState+`, pg_backend_pid()`, pgx.QueryExecModeExec)
	if err != nil {
		return false, err
	}
	err = checkServer(rows, &pid)
	return pid == int64(conn.PgConn().PID()), err
}

// enableKeepalives applies keepaliveSettings. They affect the server's own socket, so they are useless
// behind a pooler.
func enableKeepalives(ctx context.Context, conn *pgx.Conn) error {
	for _, text := range keepaliveSettings {
		if _, err := conn.PgConn().Exec(ctx, text).ReadAll(); err != nil && conn.IsClosed() {
			return fmt.Errorf("setting up the session: %w", err)
		}
	}
	return nil
}
