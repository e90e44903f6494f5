// Package transactions measures the time from an app's commit to the start of its job, beside River's InsertTx.
// It also measures what each costs its database while it is idle. Both have their default settings and share
// one PostgreSQL server. `make bench-transactions` runs it.
package transactions
