// Package pgconfig parses PostgreSQL connection strings, so that a queue and an outbox can share one.
package pgconfig

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// AllowFsyncOff is the parameter with which a queue accepts a server that has fsync off.
const AllowFsyncOff = "allow_fsync_off"

const (
	connectTimeout = 10 * time.Second
	pingTimeout    = 5 * time.Second
)

// Defaults of a pool. Many flows share a server, and pgxpool would give each a connection for every
// CPU of its node, and keep them for half an hour.
const (
	maxConnections = 4
	// idleTimeout is below idleCheckPeriod, because each check reverses the order in which the pool
	// hands out connections. A regular poll would otherwise keep twice as many open as it needs.
	idleTimeout     = 10 * time.Second
	idleCheckPeriod = 15 * time.Second
)

// Parse returns a pool's configuration and the value of AllowFsyncOff. An error is or wraps invalid,
// and quotes nothing of the string, which may hold a password.
func Parse(connString string, invalid error) (config *pgxpool.Config, allowFsyncOff bool, err error) {
	config, err = pgxpool.ParseConfig(connString)
	if unreadable, ok := errors.AsType[*fs.PathError](err); ok {
		// The path is left out: after a missing separator it holds the rest of the string.
		return nil, false, fmt.Errorf("%w: a file that it names, such as sslrootcert, cannot be read: %w", invalid, unreadable.Err)
	}
	if err != nil || connString == "" {
		return nil, false, invalid
	}
	allowFsyncOff, err = strconv.ParseBool(cmp.Or(config.ConnConfig.RuntimeParams[AllowFsyncOff], "false"))
	if err != nil {
		return nil, false, fmt.Errorf("%w: %s must be true or false", invalid, AllowFsyncOff)
	}
	delete(config.ConnConfig.RuntimeParams, AllowFsyncOff) // the server would refuse it
	// A pool connects without the caller's context, and each attempt takes one of its few places.
	config.ConnConfig.ConnectTimeout = cmp.Or(config.ConnConfig.ConnectTimeout, connectTimeout)
	config.PingTimeout = pingTimeout
	given, err := pgconn.ParseConfig(connString) // pgxpool has removed its own parameters
	if err != nil {
		return nil, false, invalid
	}
	setPoolDefaults(config, given.RuntimeParams)
	return config, allowFsyncOff, nil
}

// setPoolDefaults sets what the connection string's parameters leave open.
func setPoolDefaults(config *pgxpool.Config, given map[string]string) {
	if given["pool_max_conns"] == "" {
		config.MaxConns = max(maxConnections, config.MinConns, config.MinIdleConns)
	}
	if given["pool_max_conn_idle_time"] == "" {
		config.MaxConnIdleTime = idleTimeout
	}
	if given["pool_health_check_period"] == "" {
		config.HealthCheckPeriod = idleCheckPeriod
	}
}
