// Package podbuilder turns a flow or a pool into pods. It is pure: the same input gives the same bytes.
// This package is plumbing; most programs need only the packages workpulling and client.
//
// Invariants:
//   - What the user wrote stays as written. The only edits of an app container are the preStop hook of a worker, which wraps the
//     user's own hook, the mounts that serve it and the sockets of the sidecar, the variable that names a socket, and the launcher
//     as the entrypoint where the handler is a command. Of the pod, what the template leaves open is
//     filled in: the grace period, the account of a producer, how pods are spread, and the
//     fsGroup of a Local queue. The runtime's pull secrets and hints for autoscalers and Istio are added.
//   - The identity token, the private key and, in a producer, the API token are mounted in the runtime's container alone.
//   - Everything added passes the restricted Pod Security Standard.
//   - A revision is a hash of the user's template, flows, command and jobsMaySubmit. The runtime's settings have a revision of their own, so an
//     upgrade of the operator is never a change of the template.
package podbuilder
