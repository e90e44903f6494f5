// Package fencing decides which workers may bind to a flow and who may submit to it. It is the only
// package of the runtime that calls the API server. Start reading at checks.go.
// This package is plumbing; most programs need only the packages workpulling and client.
//
// Guard makes the checks in a producer, and Verifier the token checks alone. Tenure decides how a
// worker holds its pod's Lease, and Candidate when a standby producer takes over the queue.
//
// Invariants:
//   - Identity comes only from a token of our audience that the cluster's keys or a TokenReview
//     verify, and from the pod that it is bound to; never from the peer's own claims (G-080). The
//     one exception is opt-in: Neighbours identifies callers by their address.
//   - A refusal differs from "cannot decide now". If the API server is unreachable or rejects our
//     own credential, the caller is told to retry (B-091).
//   - An outage of the API server ends no binding. A pod counts as gone only once its object is
//     known to be deleted, never because an unsynced cache lacks it.
//   - Pods and pools saved by an earlier process count only until the API server answers about them.
//   - An outage relaxes some checks, so a cancelled request never counts as one.
//   - Peers cannot cause unbounded load on the API server. Reviews are cached, merged and rate
//     limited, separately for workers and submitters (B-111).
//   - The classify functions are pure; other code fetches what they decide on.
//
// Each check, and what it stops:
//   - Signature and algorithm (verifyToken): forged tokens, "alg: none", a public key as HMAC secret.
//   - Issuer, audience, expiry (checkClaims): replay of an old token, or of one for another service.
//   - Age of the keys (keyState.usable): lasting use of a key that was withdrawn during an outage.
//   - Namespace and ServiceAccount (classifyToken): workers of another tenant.
//   - Pod UID and owner (classifyPod, classifyPool): tokens of pods that are deleted or past their
//     grace period, and of pods that no pool of this flow controls.
//   - The pod's Lease (classifyIncarnation): a hung process, or one with a copied token, binding
//     beside the real worker. If the Lease cannot be read, only processes known to have ended fail.
//   - Revocation (checkRevocation): a submitter whose pod or ServiceAccount was deleted.
//   - RBAC (authorizer): an authenticated user without the verb on workpullingflows/jobs.
//   - Source address (classifyAddress): outsiders behind a node's, a proxy's or a reused address.
//   - Flow UID and checksum (stateFile): a damaged file, or a volume restored for another flow.
//   - Resource version (relistAfterRestore): a watch that misses what an etcd restore removed.
package fencing
