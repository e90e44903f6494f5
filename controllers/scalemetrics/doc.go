// Package scalemetrics is the one source of the numbers that autoscalers go by. Every way out, the external metrics API, KEDA and Prometheus,
// reads the same snapshot.
// This package is plumbing; most programs need only the packages workpulling and client.
//
// Invariants:
//   - Unknown is never zero. A number that is not known, or that is too old, is an error for whoever asks, so that replicas hold.
//   - What waits and what is in flight are counted apart, and growth follows both.
//   - A Snapshot is a pure function of the objects and of what the producers reported last. It reads no clock and keeps nothing.
//   - The numbers of a flow are facts. Those of a pool are the work that it can do.
package scalemetrics
