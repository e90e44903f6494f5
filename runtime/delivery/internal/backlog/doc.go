// Package backlog holds the stored jobs that no worker holds, and decides which of them runs next.
//
// A job enters with Add, Requeue or Delay, is offered by Next, and leaves with Take or Remove.
// Counts reports the totals. Prefetch and NextRead say which payloads to read back from the queue.
// The package is pure: it does no I/O and reads no clock.
//
// Invariants:
//   - Jobs without options run in store order, whatever order they came back in (G-X14), except that
//     retries which keep failing or being delayed yield to untried jobs.
//   - Such a job holds up no other while its payload is not in memory.
//   - Jobs that their handlers have delayed run in the order of their due times.
//   - Jobs with options are kept by a schedule.Index (indexed.go), which decides between them and the
//     others. The job whose turn it is keeps that turn while its payload is read.
//   - A job that is far from its turn is packed: it takes a few bytes and no pointer. Retries are
//     packed on request, and the cold jobs can be paused for them (retries.go).
//   - Next never offers a job that is delayed, blocked, expired or held.
//
// The order is decided in order.go. An attribute that affects it is a field of Meta (meta.go), the
// only part of a job that survives packing.
package backlog
