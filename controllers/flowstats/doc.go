// Package flowstats receives the producers' reports on their flows (Server), and holds the latest
// ones for the reconcilers and autoscalers (Registry). Only the operator's leader listens; a producer
// that reaches another replica is refused at once and reconnects.
//
// Invariants, with the attack or fault that each one stops:
//   - A stream opens only with a ServiceAccount token for our audience, so a token that was given to
//     another service cannot be replayed here. The token is not checked again while the stream lasts.
//   - The token is bound to a pod that exists with that UID, so it is useless once the pod is replaced.
//   - That pod has a producer's labels and is controlled by the flow's StatefulSet, so a worker or an
//     app cannot report. Anyone who may create pods in the namespace could imitate both.
//   - Each report names the authenticated pod and flow, so a producer cannot falsify another flow.
//   - Of the producers that share a queue, the one with the highest epoch reports for the flow, so a
//     fenced one cannot overwrite its successor's counts. A standby has no counts.
//   - A missing report is never read as zero, and one older than FreshFor is not current, so an outage
//     does not look like an empty queue.
//   - Unless a change is urgent, it is published at most once an interval, so a busy flow does not
//     flood the API server with status writes.
package flowstats
