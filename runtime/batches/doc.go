// Package batches tracks named groups of jobs. It stores them as a queue's metadata, so the delivery
// of jobs knows nothing of them. See docs/design/batches.md for the records and the reasons.
//
// Invariants:
//   - The queue's job records are the truth. A member's state is a copy, which is refreshed after each
//     write that may have changed it, and after each load.
//   - A job is a member of at most one batch. It has joined before its submitter gets an answer.
//   - Each write that can add or restart a member follows a durable Intent. The batches that an intent
//     concerns cannot complete until its jobs have reached them.
//   - One goroutine changes the records, in atomic steps. A batch completes in the step that adds its
//     callback.
//   - A final step is released only if every member has succeeded. Its batch is linked from before the
//     step is stored until it has ended.
//   - A batch has its parent before its first job is stored, and takes no job of a cancelled parent. The
//     order to cancel it is stored before that parent's cancellation is answered.
//   - Memory use depends neither on the size of a batch nor on the number of batches, except for a
//     few bytes for each finished or linked batch.
package batches
