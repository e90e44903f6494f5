// Package memory is the volatile WorkQueue: its jobs are lost when the process ends.
// This package is plumbing; most programs need only the packages workpulling and client.
//
// It keeps every rule of the contract except durability: epochs, fencing, first write wins,
// tombstones and dead letters. A controller that restarts within the process loses nothing. With
// Options.LossFile, the next process can report how many jobs were lost.
//
// Invariants:
//   - Arguments and returned values share no memory with its state (G-133, G-137).
//   - Writers are serialised by a semaphore that respects the context's deadline (B-057). Readers
//     never wait for a Load.
//   - Memory is bounded by the unsettled jobs, the ids of the deduplication window,
//     queue.MaxAuditLines, the results that Evict leaves, and fixed amounts of history,
//     checkpoints and callbacks.
//   - Tombstones and their index hold no pointers, so the garbage collector does not scan them.
//   - Ids are compared after a hash lookup, so collisions affect no answer.
package memory
