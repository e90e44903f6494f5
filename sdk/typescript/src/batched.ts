// Collects concurrent jobs into one call of a handler.

import { AsyncResource } from "node:async_hooks";
import { types } from "node:util";
import type { DecodingOptions } from "./codec.js";
import { withScope } from "./context.js";
import { asError, Cancelled, decisionIn, isDelay } from "./errors.js";
import type { Attempt, Job } from "./job.js";
import { withLibraryScopes } from "./libraries.js";
import { checkOptions } from "./options.js";
import { type StartupOptions, type Worker, workerOf } from "./worker.js";

export interface BatchedOptions<Payload = unknown> extends DecodingOptions<Payload>, StartupOptions {
  /** The most jobs of one call. */
  maxSize: number;
  /** The seconds that a job waits for others. The default is 0.05. */
  maxWait?: number;
}

type BatchedHandler<Payload> = (payloads: Payload[], jobs: Job[]) => ArrayLike<unknown> | Promise<ArrayLike<unknown>>;

interface Waiting<Payload> {
  payload: Payload;
  job: Attempt;
  context: AsyncResource;
  due: number;
  end: (outcome: unknown) => void;
}

const withdrawn = (): Error => new Cancelled("the job ended while it waited for a call");

/** Runs one call at a time. */
class Collector<Payload> {
  // A retried job may be the bad input of an earlier call, and so shares no call with fresh ones.
  readonly #fresh: Waiting<Payload>[] = [];
  readonly #retried: Waiting<Payload>[] = [];
  #calling = false;
  #timer?: NodeJS.Timeout;

  constructor(
    private readonly handler: BatchedHandler<Payload>,
    private readonly maxSize: number,
    private readonly maxWait: number,
  ) {}

  process(payload: Payload, job: Attempt): Promise<unknown> {
    return new Promise((end) => {
      const context = new AsyncResource("workpulling.job");
      const entry = { payload, job, context, due: performance.now() + 1000 * this.maxWait, end };
      const waiting = job.attempt > 1 ? this.#retried : this.#fresh;
      job.onCancel = () => {
        const index = waiting.indexOf(entry);
        if (index >= 0) waiting.splice(index, 1)[0]?.end(withdrawn());
      };
      waiting.push(entry);
      this.#schedule();
    });
  }

  #schedule(): void {
    clearTimeout(this.#timer);
    if (this.#calling) return;
    const queues = [this.#fresh, this.#retried];
    if (queues.every((queue) => !queue.length)) return;
    const due = Math.min(...queues.map((queue) => queue[0]?.due ?? Infinity));
    const wait = due - performance.now();
    const next = queues.find((queue) => (wait > 0 ? queue.length >= this.maxSize : queue[0]?.due === due));
    if (!next) {
      this.#timer = setTimeout(() => this.#schedule(), wait);
      return;
    }
    this.#calling = true;
    void this.#run(next.splice(0, this.maxSize)).then(() => {
      // After a call that computes, the jobs that arrived meanwhile have not been read yet.
      setImmediate(() => {
        this.#calling = false;
        this.#schedule();
      });
    });
  }

  async #run(entries: Waiting<Payload>[]): Promise<void> {
    for (const entry of entries) if (entry.job.cancelled) entry.end(withdrawn());
    const group = entries.filter((entry) => !entry.job.cancelled);
    const [first] = group;
    if (!first) return;
    // Any job can start a call, but only one that is alone in it owns its log lines.
    const scope = { job: group.length === 1 ? first.job : undefined };
    const call = (): Promise<boolean> => withScope(scope, () => this.#call(group));
    // The context here can be that of an earlier call's job, with its trace.
    const ended = await first.context.runInAsyncScope(() => withLibraryScopes(first.job, call));
    scope.job = undefined;
    if (ended) return;
    // The error is gone by now, and with it the memory that it kept of the call.
    const half = Math.floor(group.length / 2);
    await this.#run(group.slice(0, half));
    await this.#run(group.slice(half));
  }

  /** Returns whether the jobs have their outcomes. */
  async #call(group: Waiting<Payload>[]): Promise<boolean> {
    const payloads = group.map((entry) => entry.payload);
    const jobs = group.map((entry) => entry.job);
    for (const job of jobs) job.callJobs = jobs;
    try {
      const outcomes = await this.handler(payloads, [...jobs]);
      if (!(Array.isArray(outcomes) || types.isTypedArray(outcomes)) || outcomes.length !== group.length) {
        throw new TypeError(
          `the handler must return an array with one outcome for each of its ${group.length} payloads`,
        );
      }
      // An outcome may be a promise, as from payloads.map(async …). The call lasts until all have settled.
      await Promise.all(group.map((entry, index) => Promise.resolve(outcomes[index]).catch(asError).then(entry.end)));
    } catch (thrown) {
      const error = asError(thrown);
      if (group.length > 1 && !isDelay(decisionIn(error) ?? error)) {
        console.warn("workpulling: a call with %d jobs failed, so each half is tried: %s", group.length, String(error));
        return false;
      }
      for (const entry of group) entry.end(error);
    }
    return true;
  }
}

/**
 * Makes a worker of a function of an array of payloads and an array of jobs, which returns an outcome for each.
 *
 * A call starts with maxSize jobs, or when its first job has waited for maxWait seconds. An outcome is a result or an
 * error. If the call throws anything but Delay, each half of its jobs is tried, down to one.
 *
 * Delay applies to all jobs of the call. Jobs that are being retried do not share a call with new ones. A job that is
 * cancelled during a call still succeeds, unless its outcome is an error. Reports reject with Cancelled only when all
 * jobs of the call are cancelled.
 */
export function batchedWorker<Payload = unknown>(
  handler: BatchedHandler<Payload>,
  options: BatchedOptions<Payload>,
): Worker {
  checkOptions("batchedWorker", options, ["maxSize", "maxWait", "schema", "as", "startup"]);
  const { maxSize, maxWait = 0.05, schema, as, startup } = options;
  if (!(maxSize >= 1 && maxWait >= 0)) throw new RangeError("maxSize must be at least 1, and maxWait at least 0");
  const collector = new Collector(handler, maxSize, maxWait);
  return workerOf((payload, job) => collector.process(payload, job), { schema, as, startup });
}
