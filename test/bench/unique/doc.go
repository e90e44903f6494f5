// Package unique measures unique submissions on PostgreSQL, beside River's unique jobs on the same server.
// No worker takes the jobs. `make bench-unique` runs it.
package unique
