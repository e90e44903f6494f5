// Package callback posts the outcomes of a flow's jobs to the URL in the flow's spec.
//
// Invariants:
//   - An outcome leaves the queue only after the receiver has answered it with 2xx.
//   - No job waits for the receiver, and an outcome that it refuses holds up no other.
//   - Memory and the rate of retries do not depend on the number of pending outcomes.
//   - No log line or status has the URL, which may hold a secret, or a response body.
package callback
