// Package source reconciles JobSources: a Deployment with its ConfigMap, ServiceAccount and
// NetworkPolicy. Only the operator uses it.
// This package is plumbing; most programs need only the packages workpulling and client.
//
// Invariants:
//   - No Secret is read. The kubelet mounts them, and the source reports what is missing.
//   - No pod runs for a flow that is missing or not durable.
//   - A new runtime replaces a working pod only under the update policy Rolling.
//   - A depth that is not known is absent from the status, never zero.
//   - A source has no finalizer: its pod holds nothing that the broker does not still have.
package source
