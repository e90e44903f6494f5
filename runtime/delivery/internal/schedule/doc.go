// Package schedule indexes the waiting jobs that have scheduling options, and decides whose turn it
// is. It is pure: it does no I/O and reads no clock. Times are wall times in Unix nanoseconds.
//
// Invariants:
//   - A job takes 80 bytes and a key 84, without a pointer. A type adds 4 to a job. Guards add 20 to a job
//     and 16 to a key, a name takes 36 and a value 44.
//   - An operation on one job takes O(log n), and Advance does a bounded amount of work.
//   - Next offers a job only if it is due and its key has room. Under Limits.Strict it is the
//     oldest job of its key, and no older one is a dead letter.
//   - Next offers a job of a failing key only after GrantTrial, and then in its ordinary turn.
//   - Next offers a job of a limited task only if that has room, for all its jobs and for the job's value.
//     A task without room delays no other.
//   - Next offers a job with a name only if it is the oldest of that name, and nothing occupies the name.
//   - A job that has left with Remove occupies its key until Vacate, and its name until VacateName.
package schedule
