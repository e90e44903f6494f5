// Package pool reconciles WorkerPools. It owns worker Pods directly, because choosing exactly which worker leaves is the product.
//
// A reconcile is observe → plan (pure) → apply → status (pure) → patch once → events after success.
//
// Invariants:
//   - Live workers never exceed replicas, plus the surge of a rollout. Reads wait for our own writes (the client's read-your-writes
//     consistency), and what they show is compared with what was written; after a start, after any write with an unknown outcome, and where
//     the cache is behind all the same, pods are read from the API server itself. So a stale cache never creates one worker too many.
//   - A worker that may hold a job gets the whole drain timeout: before its deletion, or in its
//     preStop hook if it cannot be told to drain. No answer is "busy".
//   - A reconcile does not wait again for a worker that has missed a call.
//   - A worker that leaves is out of status.selector and status.replicas from the moment it is asked to drain. One that is
//     deleted instead leaves the selector at the next reconcile, if its pod is still there.
//   - spec is never written; spec.replicas belongs to whoever writes the scale subresource. The operator is one of those where
//     spec.scaleToZero (between 0 and 1) or spec.autoscaling is set. It never writes over somebody
//     else's write, and only wakes a pool that another autoscaler targets.
//   - The last worker goes only where everything is known, and says that there is nothing to do. What is not known holds what there is.
//   - Ownership is decided by the controller reference, never by a label. No pod is ever deleted without its UID, or by force.
//   - Deadlines are measured on this process's monotonic clock. A change of leader may lengthen a drain, never shorten it.
package pool
