// Package certs is the operator's certificate authority (CA) and issues its server certificates.
//
// Authority keeps the CA in a Secret of the operator's namespace, and Rotation replaces it. In each
// namespace with a flow or pool, Issuer keeps a Secret with one entry (certificate and key) per flow
// or pool, and a ConfigMap with the trust bundle. With Outside, cert-manager signs those entries.
// Publisher adds bundles for Subscribers, and Separate keeps the scaler's certificate.
//
// Invariants, and what each prevents:
//   - Replicas that start at once agree on one CA, because only one can create the Secret. Later
//     writes use optimistic locking, so a deposed leader cannot undo a rotation.
//   - A replica restores a deleted or damaged CA from memory within syncInterval. If none can, the
//     new CA inherits its predecessors, so that running pods still verify each other. Whoever edits
//     a bundle could plant such a predecessor: it lasts 30 days at most, and the operator ignores it.
//   - A new root is in the bundles for a pause before it is used, and an old root stays for a pause
//     after its last use. Kubelets update mounts late, so pods would otherwise refuse each other.
//   - Only the operator's CA verifies the operator, so a user of the external issuer cannot pose as
//     it. That CA never stands in for a failing external issuer, which would bypass its policy.
//   - An external certificate is verified before use, so a faulty issuer cannot break a server.
//   - A certificate is valid for 30 days and renewed at half, so pods survive 15 days without an
//     operator. It is also replaced, with its key, if its CA or hosts are wrong or a user asks.
//   - Private keys are only in Secrets and in memory, never in a log or an error.
package certs
