// Package schedule indexes the waiting jobs that have scheduling options, and decides whose turn it
// is. It is pure: it does no I/O and reads no clock. Times are wall times in Unix nanoseconds.
//
// Invariants:
//   - A job takes 80 bytes and a key 84, without a pointer.
//   - An operation on one job takes O(log n), and Advance does a bounded amount of work.
//   - Next offers a job only if it is due and its key has room. Under Limits.Strict it is the
//     oldest job of its key, and no older one is a dead letter.
//   - Next offers a job of a failing key only after GrantTrial, and then in its ordinary turn.
//   - A job that has left with Remove occupies its key until Vacate.
package schedule
