// Package postgres is the WorkQueue on a PostgreSQL database (14 or later) that several processes share: "stored" means committed and
// flushed by the server.
// This package is plumbing; most programs need only the packages workpulling and client.
//
// Schema, transactions and the reasons: docs/design/postgres-queue.md.
//
// Invariants:
//   - Every write is one transaction that locks the flow's row first, so epoch, cursor and rows are checked and changed in one
//     step, whoever else is connected (G-121, G-123). Load holds the same lock from its first row to the new epoch.
//   - The server validates the cache: it aborts a transaction unless the flow's row still has the
//     cached turn (its version, which every transaction increases), epoch and writer mark.
//   - A write succeeds only once its commit is flushed: synchronous_commit is at least on, and a
//     server with fsync off is refused unless the connection string allows it.
//   - Fencing compares the epoch and the writer's random mark, because a database restored from a
//     backup may issue an epoch again.
//   - Nothing but a Load writes to a flow that lacks an acknowledged commit of this process.
//   - A commit whose answer was lost is ambiguous and safe to repeat; every call ends at its context, whatever the server does
//     (B-057). A client that vanished gives up its lock after a few seconds, by settings of its transaction.
//   - The tombstone of an id is written with its job, and counts once the job has no row; both go and come in one transaction.
//   - Every row carries a checksum that covers its key. What does not decode, or contradicts another row, is queue.ErrConflict.
//   - Job-path statements find rows by an index or by ctid, and read only those requested.
//   - No error and no log shows the connection string or the password. No superuser is needed.
package postgres
