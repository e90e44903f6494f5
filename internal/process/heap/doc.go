// Package heap fits a sidecar to the memory of its container: Bound sets up the garbage collector,
// and a Budget divides the memory among the buffers.
//
// Invariants:
//   - The process stays below nine tenths of the limit as long as what it needs does, so that garbage alone gets nothing killed.
//   - The room below the limit is used: garbage is collected less often than in a process that does not know how much it may have.
//   - Every bound admits one message of any size, and some callers of each kind, so none stops a flow.
//   - Who sets GOMEMLIMIT or GOGC has the last word.
package heap
