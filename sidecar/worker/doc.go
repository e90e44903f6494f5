// Package worker is the sidecar of a worker pod. It connects an endpoint.Worker to its producers, to
// the app (over HTTP or streams), to the preStop hook and to the operator, and serves probes and metrics.
// This package is plumbing; most programs need only the packages workpulling and client.
//
// Invariants, with the attack or fault that each one stops:
//   - The pod's token goes only to a server whose certificate is valid for the flow's producer, so an
//     impostor can neither collect it nor feed jobs to the app.
//   - The control port requires the operator's client certificate, so no other pod can drain a worker.
//     The hook and the app's streams use Unix sockets, which exist only inside the pod.
//   - The control port is bound first and acts as a lock, so a second sidecar process in the pod exits
//     before it touches the files or sockets of the first.
//   - Each process (an incarnation) acquires the pod's Lease. If a newer one takes it, or it is deleted,
//     this one drains and exits. An unreachable API server stops no job.
//   - Running jobs are recorded in a file, so a restarted sidecar does not give the app a job that it is
//     still running (B-087).
//   - A drain begins with the hook, the operator's StartDrain or, failing those, SIGTERM. Demand stops,
//     unstarted jobs go back and running ones finish. The process ends only when the producers have
//     stored every outcome or the grace period is over, so a planned stop repeats no work.
//   - If one component fails, all stop without waiting for the app, so the kubelet restarts the whole
//     sidecar and a half-working one holds no jobs.
//   - An edit of the pool takes effect without a restart; an invalid one changes nothing.
package worker
