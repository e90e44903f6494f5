// Package callback posts the outcomes of a flow's jobs to the URL in the flow's spec.
//
// Invariants:
//   - An outcome leaves the queue only after the receiver has answered it with 2xx, or a flow has it as a job.
//   - No job waits for the receiver. First tries do not wait for retries, and keys take turns.
//   - Every pending outcome is tried again and again, however many others fail.
//   - Memory, concurrency and the rate of failing retries have fixed bounds.
//   - If the flow names a signing secret, no request is unsigned.
//   - The producer's token goes only to a verified intake of its namespace.
//   - No log line or status has the URL, which may hold a secret, or a response body.
package callback
