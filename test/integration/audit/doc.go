// Package audit counts what was asked of an API server in the API server's own log.
// This package is plumbing for Workpulling's own tests.
//
// Invariants:
//
//   - The API server has written a request down before it answers, so what was answered is counted.
//   - A request counts once, also where it has several entries, as a watch has.
package audit
