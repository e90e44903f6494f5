// Package producer is the producer sidecar: it wires the queue, the controller, the streams of workers, the intake and the
// reports to the operator.
// This package is plumbing; most programs need only the packages workpulling and client.
//
// Invariants:
//   - The data plane needs neither the operator nor, for workers that are already bound, the API server: reports, configuration and
//     identity checks fail and recover independently.
//   - If the volume cannot be opened, the process stays up, retries the load and shows the error in
//     the flow's status.
//   - Stopping closes the intake first, lets stores and settlements in flight become durable, and ends the streams last.
//   - Everything in the configuration except the type of the queue takes effect without a restart
//     of the process.
package producer
