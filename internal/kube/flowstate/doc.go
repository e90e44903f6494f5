// Package flowstate decides what is wrong with a flow, and what to do about it.
//
// A producer reports facts, as FlowStats. One ordered table turns them into problems, each with a reason,
// a severity, a cause and a remedy. The operator's conditions, the producer's status route and the
// screen of a standalone run only copy those. What only the operator sees, such as a pod that cannot
// start, has the same type and reaches clients in status.problems.
//
// Invariants:
//   - Every function is pure.
//   - No function parses a message.
package flowstate
