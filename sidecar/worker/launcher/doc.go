// Package launcher runs a command for each job of a pool with spec.handler.command. It is a client
// of the sidecar's app API, and needs nothing from the image that it runs in.
//
// Invariants:
//   - A job's text reaches the command only on standard input and in variables whose names the
//     launcher chooses. It is never part of a command line.
//   - A delivery is answered only after its process group has ended. If the command was stopped,
//     all of its other descendants have ended too.
//   - A new stream opens only when no command of the previous one is running.
//   - The memory for a job is bounded by its payload and by the flow's limit for a result.
package launcher
