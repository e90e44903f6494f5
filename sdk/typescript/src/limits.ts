// The limits of a task, and their declaration to the sidecar as an attempt starts.

import { decodeResult, JSON_TYPE } from "./codec.js";
import { askSidecar, type Response } from "./connection.js";
import { asError, Cancelled, Delay } from "./errors.js";
import type { Attempt } from "./job.js";

export interface LimitOptions {
  /** The attempts after which a failing job becomes a dead letter, if the flow allows more. With 1, it starts once. */
  attempts?: number;
  /** The seconds that an attempt may take, in place of the pool's. The timeout of submit limits only that call. */
  timeout?: number;
  /** The first and the longest pause before a retry, in seconds. */
  backoff?: readonly [first: number, longest: number];
}

export interface Limits {
  attempts: number | undefined;
  declaration: string;
}

const MIN_SECONDS = 0.001;
const MAX_SECONDS = 86400;
const SECONDS_RANGE = `seconds from ${MIN_SECONDS} to ${MAX_SECONDS}`;

const isSeconds = (value: unknown): boolean =>
  typeof value === "number" && value >= MIN_SECONDS && value <= MAX_SECONDS;
const isBackoff = (value: unknown): boolean =>
  Array.isArray(value) && value.length === 2 && value.every(isSeconds) && value[0] <= value[1];

/** Returns undefined for a task without limits, and throws RangeError for a wrong one. */
export function limitsOf(task: string, { attempts, timeout, backoff }: LimitOptions): Limits | undefined {
  if (attempts !== undefined && !(Number.isSafeInteger(attempts) && attempts >= 1)) {
    throw new RangeError(`the attempts of task ${task} must be a whole number of at least 1`);
  }
  if (timeout !== undefined && !isSeconds(timeout)) {
    throw new RangeError(`the timeout of task ${task} must be a number of ${SECONDS_RANGE}`);
  }
  if (backoff !== undefined && !isBackoff(backoff)) {
    throw new RangeError(
      `the backoff of task ${task} must be the first and the longest pause in ${SECONDS_RANGE}, such as [10, 600]`,
    );
  }
  const hasDurations = timeout !== undefined || backoff !== undefined;
  if (attempts === undefined && !hasDurations) return undefined;
  const declaration = JSON.stringify({
    maxAttempts: attempts,
    timeoutSeconds: timeout,
    initialBackoffSeconds: backoff?.[0],
    maxBackoffSeconds: backoff?.[1],
  });
  return { attempts, declaration };
}

/** Declares the limits of one worker's tasks. */
export class LimitSender {
  readonly #warnedTasks = new Set<string>();

  /** Resolves once the sidecar has the limits. It rejects with Cancelled if the attempt is over, and else with Delay. */
  async declare(limits: Limits, job: Attempt): Promise<void> {
    job.lastAttempt ||= job.attempt >= (limits.attempts ?? Infinity);
    const url = job.headers["workpulling-job-url"]; // runJob has none
    if (url) {
      this.#read(await askSidecar("PUT", `${url}/limits`, limits.declaration).catch(asError), job);
    }
  }

  #read(outcome: Response | Error, job: Attempt): void {
    const { status, body } = "status" in outcome ? outcome : { status: 0, body: Buffer.from(outcome.message) };
    switch (status) {
      case 200: {
        const { warning } = Object(decodeResult({ body, contentType: JSON_TYPE })) as { warning?: string };
        if (warning && !this.#warnedTasks.has(job.type)) {
          this.#warnedTasks.add(job.type);
          console.warn("workpulling: %s", `task ${job.type}: ${warning}`);
        }
        break;
      }
      case 410:
        job.cancelled = true;
        throw new Cancelled("the attempt ended before its task started");
      default:
        // Without its limits, a task that allows one attempt could be retried after a timeout or a crash.
        throw new Delay(
          1,
          `the task's limits were not declared, because PUT /limits failed: ${body.toString().trim()}`,
        );
    }
  }
}
