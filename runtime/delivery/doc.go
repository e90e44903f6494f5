// Package delivery holds the two state machines of the work-pulling protocol. The Controller runs in
// the producer sidecar. The ConsumerGroup runs in the worker sidecar: it owns the running handlers,
// and a Consumer for each flow that the worker pulls from (demand, buffer, settlements).
// This package is plumbing; most programs need only the packages workpulling and client.
//
// # Parts of the Controller
//
// The Controller routes events (controller.go, session.go, write.go) to parts that own their state.
// They share env: the configuration, the session, the timers and the actions of the current step.
// In the order in which a job meets them:
//   - intake grants credit to producer endpoints and runs the handshake of each submission;
//   - writeBatcher gathers writes to the queue into batches and retries them;
//   - jobTable finds live jobs and parks them with a reason; its backlog decides which job runs next;
//   - fetcher reads back payloads that are not in memory;
//   - pacer keeps jobs in the backlog until they are about to start, if a flow has options, limits or long jobs;
//   - roster keeps the live bindings in the order of their turns, with their free demand;
//   - breakers reports outcomes to the failure policy, and limits each worker's demand to what that admits;
//   - taskTable merges the tasks that workers declare, and taskLimiter applies their limits;
//   - hungHandlers counts the handlers that run on after their timeout against the limits;
//   - classifier finds the limited task of each job;
//   - onceGuard records the start of a job with one attempt before it is sent;
//   - dispatcher matches jobs with workers;
//   - bindingSet keeps each worker's jobs and frames its deliveries;
//   - tickets signs each delivery, so that its worker can claim the job later;
//   - workerStreams checks workers' messages, and creates and ends bindings;
//   - podRegistry remembers the pods that have registered, and quarantines those that misbehave;
//   - settler decides what follows a try: a durable end, a back-off, or the backlog;
//   - causeWaiter defers the record of an attempt that ended with its worker, until the cause is known.
//
// These parts start a session and protect it:
//   - loader asks the host to load the queue;
//   - recovery reconciles the jobs with the loaded rows, redriven dead letters and workers' claims;
//   - memberList stores which workers are bound, so that the next load knows whom to wait for;
//   - recoveryBarrier holds the reloaded jobs until those workers are back;
//   - regressionGuard detects a queue that went back in time;
//   - ownership lets no job start while another producer may have taken a shared queue over.
//
// The parts build on these packages:
//   - internal/backlog orders the waiting jobs, and packs those that are far from their turn;
//   - internal/schedule indexes the waiting jobs that have options, such as a key or a due time;
//   - internal/failures is the failure policy: it blames a job, a worker, a key or a revision;
//   - internal/revisions records what each revision of a pool has done, for rollouts;
//   - internal/container has the generic containers.
//
// # Dispatch passes
//
// After the events of a step, Controller.pump releases the jobs that are due, ends the expired ones, applies
// the limits of tasks and advances the failure policy. The dispatcher then makes five passes, in this order:
//  1. dispatchRequested starts the jobs that may pass a pause or the failures of their key (pause.go).
//  2. dispatchProbes gives out the probes that are due, before other workers take every job (sample.go).
//  3. dispatch gives the next job to the next worker in turn, while there are both (dispatch.go).
//  4. dispatchSamples gives out the samples that are due (sample.go).
//  5. recall asks busy workers to hand back waiting jobs that others could start (recall.go).
//
// Then pump reads payloads ahead, starts the next write, grants credit and sends the frames.
//
// # Parts of the ConsumerGroup
//
// The flows of a worker share two parts:
//   - running is the set of handlers in progress, which outlives bindings and sessions;
//   - dedup remembers, for each producer, the finished jobs that it has not taken over.
//
// Each Consumer has its own:
//   - registration asks for a binding and keeps it; its lineage turns a replaced controller away;
//   - subflow has an entry for each delivery that the controller has not taken over;
//   - outbox gathers settlements for the next Ack.
//
// # Terms
//
// In unexported names, each of these words has one meaning:
//   - paused: the failure policy has stopped a worker or a revision, except for trials;
//   - held: a job stays in the backlog after a load, because a worker may still claim it;
//   - postponed: a job's handler has asked for a delay;
//   - sweep: a burst of samples that looks for good jobs among failing ones.
//
// # Rules of both machines
//
// Both machines are pure: Step takes an event and the time and returns actions. They do no I/O, start no goroutine, read no clock and
// draw no randomness; whoever hosts them (runtime/endpoint in a sidecar, runtime/simulation in a test) executes the actions
// and feeds the results back as events. Time is a monotonic offset since an arbitrary start: nothing here can compare two
// machines' clocks.
//
// Invariants (those of the contract), checked by the simulator after every step:
//   - I-1 no accepted job is in zero places: backlog, a binding, a back-off, the dead letters, or confirmed;
//   - I-2 no job is in two live places at once inside one session;
//   - I-3 the worker sequences of a binding are 1…current without a gap, and confirmed ≤ current ≤ demand seen;
//   - I-4 in flight per binding ≤ granted demand ≤ window cap;
//   - I-8 a confirmation exists only for a job whose handler finished;
//   - I-9 one worker never runs two handlers for one MessageID at the same time, also across bindings,
//     sessions and flows;
//   - I-11 at most one terminal failure per incarnation;
//   - I-12 memory of the Controller is O(granted demand + backlog), of the Consumer O(window), whatever peers send.
//
// What the two sides agree on beyond the messages themselves:
//   - A stored job is dispatched at once; Accept only records that the producer has forgotten it.
//   - A job's place changes when its settlement comes in, its worker is released when the settlement is durable. In between
//     it is "settling": it counts among the dirty confirms, not as in flight, and counts in the
//     binding's window only beyond settlingLimit.
//   - Requeue and hand-back restore store order. Jobs that are far from their turn are packed, without
//     their id; a claim or a resubmission finds them by their sequence.
//   - The first try that ends with its worker goes back to the head at once, and so do the first two deliveries that no
//     handler started; after that a job waits, for it may be what kills its workers (G-X02). Only what was reported as
//     started is a try, so workers report a start within 50 ms.
//   - A late settlement of a binding that ended is ignored. What it would have said, the worker claims with the ticket of the
//     delivery: a success completes the job wherever it is by then, and a copy elsewhere is taken back (B-143, B-238).
//   - A handler that succeeds after its timeout, and was never told to stop, is claimed in the same way.
//   - After a load, reloaded jobs wait until the known workers are back and have claimed what they hold, or have had one liveness
//     period to do so. A running job goes on in its worker's new binding, beyond the window if need be.
//   - Open credit of an endpoint that had to be reminded of it does not count against others: it has nothing to submit.
//     Nothing is taken back, so the backlog may exceed its bound by such credit.
//   - The handshake batch that failed is repeated in order and without other stores, for it may have been written.
//     After a timeout it is repeated in parts, and the answer to each part gives the cursor for the next.
package delivery
