// Package endpoint runs the pure state machines of runtime/delivery: it gives them goroutines, time, a queue,
// and streams. Producer hosts a Controller, Worker a group of Consumers, and Client is a producer endpoint at the other end of a stream.
// Sidecars are made of these, and so is the Go API in the root of the module.
// This package is plumbing; most programs need only the packages workpulling and client.
//
// Invariants:
//   - One goroutine at a time steps a machine, in the order in which events were posted. If the
//     machine is idle, the goroutine that posts an event may process it; otherwise the goroutine
//     that is already stepping it does, or that of Run.
//   - A step never waits for a peer or a handler. Queue operations run on goroutines of their own,
//     except writes to a queue.Immediate, which the stepping goroutine applies itself.
//   - A failed Controller is never reused: recovery starts a new one under a new epoch (B-237).
//   - If the process was paused for longer than its pause threshold, the machine learns of that
//     before any other event.
//   - Every blocking call returns: with its answer, when its context ends, or with ErrUnavailable
//     when the endpoint stops.
//   - A submission gets one answer, whether its caller waits or has posted it, and however often its stream breaks.
//   - Every StartHandler is answered by exactly one HandlerDone, also when the handler panics.
//   - A terminal failure is logged and reported once; the endpoint stays up, refuses, and says why (G-162).
package endpoint
