// The requests to one flow, with the options and the retries that they share.

import { createHash } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import { decodeJobResult, decodeResult, JSON_TYPE } from "./codec.js";
import {
  Connection,
  type Location,
  NotConnected,
  type Request,
  type Response,
  SilentConnection,
  type StandIn,
} from "./connection.js";
import { currentJob } from "./context.js";
import {
  asError,
  errorOf,
  NotFinished,
  Reject,
  retriedStatuses,
  Unavailable,
  type WorkpullingError,
} from "./errors.js";
import { checkOptions } from "./options.js";
import { describeEndedJob, type JobStatus, statusOf } from "./status.js";
import { WarningLog } from "./warning.js";

export interface CallOptions {
  /** Ends the call with the signal's reason. It does not cancel a job. */
  signal?: AbortSignal;
}

/** The options that submit and map share. Numbers are seconds. */
export interface JobOptions extends CallOptions {
  /** The job's CloudEvents type, which is the name of its task. */
  type?: string;
  key?: string;
  priority?: "high" | "normal" | "low";
  delay?: number;
  notBefore?: Date;
  expires?: number | Date;
  replace?: boolean;
  contentType?: string;
}

export const JOB_OPTIONS = [
  "type",
  "key",
  "priority",
  "delay",
  "notBefore",
  "expires",
  "replace",
  "contentType",
  "signal",
] as const;

export interface SubmitOptions extends JobOptions {
  /**
   * A repeat of the id by your app stores no second job. The default is a new one.
   *
   * The call throws IdReused if the id is that of a cancelled or failed job, or if replace finds a job that has started.
   * With replace, it can be a full id, as handles and lists show it. A member of a batch then stays in its batch.
   */
  id?: string;
  /** The name of a batch that the job joins. Call closeBatch after the last job. */
  batch?: string;
  /** The seconds after which the call throws Unavailable. The job may be stored even then. */
  timeout?: number;
  /**
   * A name, or true to make one of the key and the payload. Jobs of one name and task never overlap, and a call while
   * one waits gives that job its payload. So a run starts after every call. Add a delay to merge bursts.
   *
   * It cannot be combined with id, replace, batch, expires or notBefore.
   */
  unique?: boolean | string;
}

/** The request that submits one job. */
export type Submission = Request & Required<Pick<Request, "headers" | "body">> & { options: SubmitOptions };

/** The intake's answer to a submission. */
export interface Receipt {
  id: string;
  new?: boolean;
  state?: string;
}

export interface SendOptions extends CallOptions {
  jobId?: string;
  /** A time on the clock that now() reads. */
  deadline?: number;
  /** The time that also ends a request that is on its way. It must not be before the deadline. */
  abortAt?: number;
  /** Is called before the request is repeated, if an earlier try may have had its effect. */
  onResend?: () => void;
}

export interface WaitOptions extends CallOptions {
  /** The seconds after which the call throws NotFinished. It does not cancel the job. */
  timeout?: number;
}

export interface Wait extends SendOptions {
  began: number;
}

// A connection to a lost node stays silent, while a new one reaches the standby.
const FIRST_ANSWER_SECONDS = 5;
// A long poll ends before the idle timeouts of common proxies.
const POLL_SECONDS = 25;
// The first polls are shorter, because a warning about a failing job arrives at the end of one.
const FIRST_POLL_SECONDS = 5;
// Each long poll needs a connection. Thousands of handshakes at once would overload the client and the producer.
const MAX_LONG_POLLS = 100;
const LOOK_UPS_PER_SECOND = 250;
const WARNING_SECONDS = 10;
const MAX_ID_BYTES = 256;
// A token that has just rotated, or a pod that has just started, is accepted a moment later.
const UNAUTHORIZED_RETRIES = 4;
// With any other problem, the intake says that it has changed nothing. A proxy's answer has none.
const UNDECIDED_PROBLEMS = [undefined, "unavailable", "internal"];

/** Returns monotonic seconds. */
export const now = (): number => performance.now() / 1000;

export async function sleep(seconds: number, signal?: AbortSignal): Promise<void> {
  await setTimeout(1000 * seconds, undefined, { signal }).catch(() => signal?.throwIfAborted());
}

export function startWait(call: string, options: WaitOptions): Wait {
  checkOptions(call, options, ["timeout", "signal"]);
  const { timeout, signal } = options;
  return { began: now(), deadline: timeout === undefined ? undefined : now() + timeout, signal };
}

export const jsonOf = (response: Response): unknown => JSON.parse(response.body.toString());
export const jobPath = (id: string): string => `jobs/${encodeURIComponent(id)}`;
export const batchPath = (name: string): string => `batches/${encodeURIComponent(name)}`;
export const closeRequest = (batch: string): Request => ({
  method: "POST",
  path: `${batchPath(batch)}/close?create=true`,
});

export const APP_OWNER = "%app";

/** Returns the message id for a key of the flow's app. It must agree with jobid.OfApp. */
export function appId(key: string): string {
  const hashed = (text: string): string => `|sha256|${createHash("sha256").update(text).digest("hex")}`;
  if (key.startsWith("|")) return hashed(`|${APP_OWNER}|${key}`);
  return Buffer.byteLength(key) <= MAX_ID_BYTES ? key : hashed(key);
}

/** Returns the time at which the timeout of a submitting call ends. */
export function deadlineOf(timeout?: number): number | undefined {
  if (timeout === undefined) return undefined;
  if (!(timeout > 0)) throw new RangeError("timeout must be more than 0 seconds");
  return now() + timeout;
}

export function signalOf(call: string, options: CallOptions): AbortSignal | undefined {
  checkOptions(call, options, ["signal"]);
  return options.signal;
}

export const isGiven = <T>(option: T): option is NonNullable<T> =>
  option !== undefined && option !== null && option !== false;

export function optionHeaders({
  key,
  priority,
  delay,
  notBefore,
  expires,
  replace,
}: JobOptions): Record<string, string> {
  const headers: Record<string, string> = {};
  const values = { key, priority, delay, "not-before": notBefore, expires, replace };
  for (const [name, value] of Object.entries<string | number | boolean | Date | null | undefined>(values)) {
    if (!isGiven(value)) continue;
    let text = String(value);
    if (name === "key" || name === "priority") text = encodeURIComponent(text);
    else if (typeof value === "number") text = `${Math.max(0, value).toFixed(3)}s`;
    else if (typeof value === "object") text = value.toISOString();
    headers[`workpulling-${name}`] = text;
  }
  return headers;
}

export class Flow {
  readonly jobWarnings: WarningLog;
  readonly #connection: Connection;
  #nextWarning = 0;
  readonly #warnedBatches = new Set<string>();
  #longPolls = 0;
  #pausing = 0;

  constructor(
    readonly name: string,
    readonly retryFor: number,
    location: Location,
    private readonly allowWaitInJob = false,
  ) {
    this.jobWarnings = new WarningLog(name);
    this.#connection = new Connection(name, location);
  }

  get standIn(): StandIn | undefined {
    return this.#connection.standIn;
  }

  get forbidsWait(): boolean {
    return currentJob()?.flow === this.name && !this.allowWaitInJob;
  }

  /** Rejects the calling job if it is of this flow. A retry would submit its children again, and fail again. */
  checkWait(): void {
    if (!this.forbidsWait) return;
    throw new Reject(
      `a job must not wait for jobs of its own flow ${this.name}, because the pool stops once all slots do so; ` +
        "use task.batch(items, { then: other.prepare(...) }), or give the App or Client allowWaitInJob: true",
    );
  }

  /** Warns only once for a batch, because resuming it can repeat many such jobs. */
  warnNotRun(id: string, state?: string, batch?: string): void {
    if (batch !== undefined) {
      if (this.#warnedBatches.has(batch)) return;
      this.#warnedBatches.add(batch);
    }
    console.warn("workpulling: flow %s: %s", this.name, describeEndedJob(id, state));
  }

  /** Returns the seconds before a request is repeated, and warns if it has failed for a while. */
  pause(tries: number, cause: Error, retryAfter: number): number {
    if ((tries > 3 || retryAfter * tries > 1) && now() >= this.#nextWarning) {
      this.#nextWarning = now() + WARNING_SECONDS;
      console.warn("workpulling: flow %s: trying again: %s", this.name, cause.message);
    }
    // Jitter keeps clients from returning at the same moment.
    return (retryAfter || Math.min(0.05 * 2 ** tries, 2)) * (1 + Math.random() / 4);
  }

  /** Returns a successful response. It repeats the request until the deadline, or else for retryFor. */
  async send(request: Request, options: SendOptions): Promise<Response> {
    const { jobId, signal, deadline = now() + this.retryFor, abortAt, onResend } = options;
    const { standIn } = this;
    // A submission carries the ids of its jobs, so the flow recognizes a repeat.
    const repeatsEarly = request.method === "POST" && request.path === "jobs";
    let next = repeatsEarly ? { ...request, timeout: FIRST_ANSWER_SECONDS } : request;
    for (let tries = 1, unauthorized = 0; ; tries++) {
      signal?.throwIfAborted();
      const limited = abortAt === undefined ? next : { ...next, limit: abortAt - now() };
      const response = await (standIn?.send(this.name, request) ??
        this.#connection.send(limited, signal).catch(asError));
      if (response instanceof SilentConnection && repeatsEarly && !next.newConnection) {
        // The producer may only be slow, so this repeat does not depend on retryFor.
        next = { ...request, newConnection: true };
        onResend?.();
        continue;
      }
      let error: WorkpullingError;
      let retryAfter = 0;
      if (!("status" in response)) {
        signal?.throwIfAborted();
        error = new Unavailable(response.message, { jobId });
      } else if (response.status < 300) {
        return response;
      } else {
        const problem = decodeResult({ body: response.body, contentType: JSON_TYPE });
        this.jobWarnings.report(problem);
        error = errorOf(response.status, problem, jobId);
        if (response.status === 401 ? ++unauthorized > UNAUTHORIZED_RETRIES : !retriedStatuses.has(response.status))
          throw error;
        retryAfter = response.retryAfter;
      }
      const pause = this.pause(tries, error, retryAfter);
      const left = deadline - now();
      // A request without time for its answer would hide the cause.
      if (left <= (abortAt === undefined ? retryAfter : pause)) throw error;
      await sleep(Math.min(pause, left), signal);
      if (!(response instanceof NotConnected) && UNDECIDED_PROBLEMS.includes(error.problem)) onResend?.();
    }
  }

  async lookUp(id: string, options: SendOptions): Promise<JobStatus> {
    return statusOf(jsonOf(await this.send({ method: "GET", path: jobPath(id) }, options)));
  }

  async cancelBatch(name: string, signal?: AbortSignal): Promise<void> {
    for (let after: number | undefined = 0; after !== undefined;) {
      const response = await this.send(
        { method: "POST", path: `${batchPath(name)}/cancel?after=${after}` },
        { signal },
      );
      after = (jsonOf(response) as { next?: number }).next;
    }
  }

  /** Waits for a job's end until the deadline, but for one long poll at most. */
  async poll(jobId: string, route: string, { began, deadline, signal }: Wait, limit = POLL_SECONDS): Promise<Response> {
    const path = jobPath(jobId) + route;
    let seconds = Math.min(Math.max((deadline ?? Infinity) - now(), 0.001), limit);
    if (this.#longPolls >= MAX_LONG_POLLS && !this.standIn) {
      // Further waits repeat a plain look-up, more slowly as they age and as their number grows.
      const pause = Math.min(now() - began, ++this.#pausing / LOOK_UPS_PER_SECOND);
      await sleep(Math.min(Math.max(pause, 0.05), seconds), signal).finally(() => this.#pausing--);
      return this.send({ method: "GET", path }, { jobId, deadline, signal });
    }
    seconds = Math.min(seconds, Math.max(FIRST_POLL_SECONDS, (now() - began) / 2));
    const request = {
      method: "GET",
      path: `${path}?wait=confirmed&timeout=${seconds.toFixed(3)}s`,
      timeout: seconds + 10,
      long: true,
    };
    this.#longPolls++;
    return this.send(request, { jobId, deadline, signal }).finally(() => this.#longPolls--);
  }

  async result(jobId: string, wait: Wait): Promise<unknown> {
    for (;;) {
      try {
        return decodeJobResult(await this.poll(jobId, "/result", wait), jobId);
      } catch (error) {
        if (!(error instanceof NotFinished) || this.standIn || now() >= (wait.deadline ?? Infinity)) throw error;
      }
    }
  }
}
