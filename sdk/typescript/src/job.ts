// One attempt of a job, and its reports to the sidecar.

import { createHash } from "node:crypto";
import { unescape } from "node:querystring";
import { setImmediate } from "node:timers/promises";
import { decodeResult, JSON_TYPE, toJson } from "./codec.js";
import { askSidecar } from "./connection.js";
import { asError, Cancelled, Reject } from "./errors.js";
import { JobLog } from "./job-log.js";
import { checkOptions } from "./options.js";

/** The type of a job whose submitter gave it none. */
export const DEFAULT_TYPE = "dev.workpulling.job";

/** The dead letter for which the job of a failure task runs. */
export interface Failure {
  readonly id: string;
  readonly reason: string;
}

/** What a handler knows about its job. */
export interface Job {
  /** The same in every attempt. */
  readonly id: string;
  /** Starts at 1. */
  readonly attempt: number;
  /** No counted attempt remains after this one. It is false if that is not known. */
  readonly lastAttempt?: boolean; // always set, but optional so that existing mocks of a Job compile
  readonly key: string | undefined;
  /** The name of the job's flow. */
  readonly flow: string | undefined;
  /** The name of the job's task, or the type of its event. Other jobs have dev.workpulling.job. */
  readonly type: string;
  /** The dead letter, if the job was stored for another task's onFailure. */
  readonly failure?: Failure;
  /** The headers of the request, in lower case. */
  readonly headers: Readonly<Partial<Record<string, string>>>;
  /** The value that was saved last, in this or an earlier attempt. */
  readonly checkpoint: unknown;
  /**
   * Somebody cancelled the job, or the attempt has timed out or lost its job.
   *
   * A success after the timeout counts only if the handler has not seen this become true, and has not taken signal.
   */
  readonly cancelled: boolean;
  /** Aborts with Cancelled when cancelled becomes true. */
  readonly signal: AbortSignal;
  /** The worker is going to stop. A job that cannot finish in time saves a checkpoint and throws Delay. */
  readonly draining: boolean;
  /** The seconds until a draining worker is told to stop, if they are known. */
  readonly drainDeadline: number | undefined;
  /**
   * Reports progress, and makes the timeout at least extendTimeout seconds from now. Rejects with Cancelled.
   *
   * About two reports a second are sent. The worker cuts a message above 256 bytes, and logs that.
   */
  readonly progress: (percent?: number, message?: string, options?: { extendTimeout?: number }) => Promise<void>;
  /**
   * Stores a JSON value for the next attempt, and returns whether it is durable. Rejects with Cancelled.
   * While the queue is away it returns false without waiting, and the worker stores the newest value later.
   *
   * Only the first call of an outage waits, for about 2 s. More than 1 MiB rejects with Reject, because each retry
   * would repeat the work since the last value that fits.
   */
  readonly saveCheckpoint: (value: unknown) => Promise<boolean>;
  /** Asks for a fresh worker in place of this one, once the handler has returned or thrown. */
  readonly replaceWorker: () => void;
  /** Returns a name for a batch of this job's children, which depends only on the job's id and the suffix. */
  readonly batchName: (suffix?: string) => string;
}

interface Report {
  percent?: number;
  message?: string;
  extendTimeoutSeconds?: number;
}

interface State {
  cancelled: boolean;
  draining?: boolean;
  deadlineSeconds?: number;
}

// Jobs that end sooner than this need no long poll for their cancellation.
const WATCH_AFTER_MS = 100;
const GONE = 410;
const TOO_LARGE = 413;
const MAX_CHECKPOINT_BYTES = 1 << 20;
// The sidecar waits this long once in an outage, and then answers at once.
const SAVE_ROUTE = "checkpoint?wait=2s";

/** Keeps a rejection that nobody awaits from ending the process. */
export function optional<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => undefined);
  return promise;
}

export class Attempt implements Job {
  readonly id: string;
  readonly attempt: number;
  readonly key: string | undefined;
  /** Is set if the flow keeps logs. */
  readonly log?: JobLog;
  lastAttempt: boolean;
  checkpoint: unknown;
  draining = false;
  replacesWorker = false;
  onCancel?: () => void;
  /** The jobs of its batched call, which one cancellation must not interrupt. */
  callJobs: Attempt[] = [];

  protected reportIntervalMs = 500;
  #cancelled = false;
  #cancelledSeen = false;
  #drainEnds?: number;
  #stop?: AbortController; // made on first use, because it costs more than an empty job
  #poll?: AbortController;
  #ended = false;
  #checkpointPending = false;
  #watchTimer?: NodeJS.Timeout;
  #reportTimer?: NodeJS.Timeout;
  #unsent: Report = {};
  #nextReport = 0;
  #extension = 0;
  // Each chain keeps its requests in order. A checkpoint waits for the queue, and must not hold reports back.
  #reports?: Promise<void>;
  #saves?: Promise<unknown>;

  constructor(readonly headers: Job["headers"]) {
    this.id = unescape(headers["ce-workpullingmessageid"] ?? "");
    this.attempt = Number(headers["ce-workpullingattempt"] ?? 1);
    this.lastAttempt = headers["x-workpulling-last-attempt"] === "true";
    this.key = headers["workpulling-key"] ? unescape(headers["workpulling-key"]) : undefined;
    const maxLogBytes = Number(headers["workpulling-max-log-bytes"]);
    if (maxLogBytes > 0) this.log = new JobLog(headers["workpulling-job-url"] ?? "", maxLogBytes);
  }

  get flow(): string | undefined {
    return this.headers["x-workpulling-flow"];
  }

  get type(): string {
    return unescape(this.headers["ce-type"] ?? DEFAULT_TYPE);
  }

  get failure(): Failure | undefined {
    const { "ce-workpullingfailed": id, "ce-workpullingreason": reason = "" } = this.headers;
    return id ? { id: unescape(id), reason: unescape(reason) } : undefined;
  }

  get cancelled(): boolean {
    this.#cancelledSeen = this.#cancelled;
    return this.#cancelled;
  }

  set cancelled(value: boolean) {
    this.#cancelled = value;
  }

  get signal(): AbortSignal {
    this.#stop ??= new AbortController();
    if (this.#cancelled) this.#abortSignal();
    return this.#stop.signal;
  }

  /** The handler cannot have stopped early. A batched call may stop all its work when one of its jobs is cancelled. */
  get uninterrupted(): boolean {
    return !this.#told && !this.callJobs.some((job) => job.#told);
  }

  get #told(): boolean {
    return this.#cancelledSeen || this.#stop?.signal.aborted === true;
  }

  get drainDeadline(): number | undefined {
    return this.#drainEnds === undefined ? undefined : Math.max(0, this.#drainEnds - performance.now()) / 1000;
  }

  readonly progress: Job["progress"] = (percent, message, options = {}) => {
    checkOptions("progress", options, ["extendTimeout"]);
    const { extendTimeout = 0 } = options;
    if (percent !== undefined && !Number.isNaN(percent)) this.#unsent.percent = Math.min(Math.max(percent, 0), 100);
    if (typeof message === "string") this.#unsent.message = message.slice(0, 1000);
    if (extendTimeout > 0) this.#unsent.extendTimeoutSeconds = Math.min(extendTimeout, 86400);
    const wait = this.#nextReport - performance.now();
    const due = wait <= 0 || extendTimeout > this.#extension;
    if (due) this.#extension = extendTimeout;
    else this.#reportTimer ??= setTimeout(() => void this.#report(), wait).unref();
    // setImmediate gives the event loop a turn, which a handler that only computes would never do.
    return optional((due ? this.#report() : setImmediate()).then(() => this.#throwIfCancelled()));
  };

  readonly saveCheckpoint: Job["saveCheckpoint"] = (value) => {
    const body = toJson(value);
    const saved = Promise.resolve(this.#saves).then(async () => {
      const bytes = Buffer.byteLength(body);
      if (bytes > MAX_CHECKPOINT_BYTES) {
        throw new Reject(`a checkpoint has at most 1 MiB, and not ${bytes} bytes; keep large data in your own store`);
      }
      const notice = (await this.send("PUT", SAVE_ROUTE, body))?.toString().trim(); // empty if it is durable
      if (notice === undefined) return false;
      this.checkpoint = JSON.parse(body);
      if (notice && !this.#checkpointPending) console.warn("workpulling: job %j: %s", this.id, notice);
      this.#checkpointPending = notice !== "";
      return !this.#checkpointPending;
    });
    this.#saves = saved.catch((error: unknown) => this.#warn("PUT /checkpoint", asError(error).message)); // nobody may await it
    return optional(saved.finally(() => this.#throwIfCancelled()));
  };

  readonly replaceWorker: Job["replaceWorker"] = () => {
    this.replacesWorker = true;
  };

  readonly batchName: Job["batchName"] = (suffix = "") => {
    const text = `${this.id}\0${suffix}`;
    // The digest keeps names apart whose readable parts are equal. The Python SDK gives the same names.
    const readable = (text.match(/\w+/g) ?? []).join("-").slice(-100);
    return `${readable}-${createHash("sha256").update(text).digest("hex").slice(0, 16)}`.replace(/^-/, "");
  };

  /** Starts the watch for cancellations and drain notices. It returns a promise if there is a checkpoint to load. */
  begin(): Promise<void> | undefined {
    if (this.headers["workpulling-job-url"]) this.#watchTimer = setTimeout(() => void this.#watch(), WATCH_AFTER_MS);
    return this.headers["workpulling-checkpoint-bytes"] ? this.#loadCheckpoint() : undefined;
  }

  /** Settles when the last checkpoint is saved. The sidecar refuses one after the answer. */
  get saving(): Promise<unknown> | undefined {
    return this.#saves;
  }

  end(): void {
    this.#ended = true;
    clearTimeout(this.#watchTimer);
    clearTimeout(this.#reportTimer);
    this.#poll?.abort();
  }

  /** Resolves when no report is on its way. */
  async reported(): Promise<void> {
    await this.#reports;
  }

  async #loadCheckpoint(): Promise<void> {
    const body = await this.send("GET", "checkpoint");
    if (!body) throw new Error("the job's checkpoint cannot be read"); // starting without it would repeat finished work
    this.checkpoint = decodeResult({ body, contentType: JSON_TYPE });
  }

  #throwIfCancelled(): void {
    if (this.#cancelled && this.callJobs.every((job) => job.#cancelled)) this.signal.throwIfAborted();
  }

  #report(): Promise<void> {
    const report = JSON.stringify(this.#unsent);
    clearTimeout(this.#reportTimer);
    this.#unsent = {};
    this.#reportTimer = undefined;
    this.#nextReport = performance.now() + this.reportIntervalMs;
    this.#reports = Promise.resolve(this.#reports).then(async () => {
      this.#update(await this.send("POST", "progress", report));
    });
    return this.#reports;
  }

  async #watch(): Promise<void> {
    this.#poll = new AbortController();
    while (!this.#cancelled && this.#update(await this.send("GET", "cancellation", undefined, this.#poll.signal)));
    this.notifyCancelled(); // without its sidecar, nobody receives the attempt's outcome
  }

  /** Returns false if there is no answer. */
  #update(answer: Buffer | undefined): boolean {
    if (!answer?.length) return false;
    const { cancelled, draining = false, deadlineSeconds } = JSON.parse(answer.toString()) as State;
    this.draining = draining;
    this.#drainEnds = deadlineSeconds === undefined ? undefined : performance.now() + 1000 * deadlineSeconds;
    if (cancelled) this.notifyCancelled();
    return true;
  }

  notifyCancelled(): void {
    if (this.#cancelled || this.#ended) return;
    this.#cancelled = true;
    this.#abortSignal();
    this.onCancel?.();
  }

  #abortSignal(): void {
    this.#stop?.abort(new Cancelled("the job was cancelled, or the attempt has ended"));
  }

  /** Returns the sidecar's answer, or undefined after a failure. */
  protected async send(
    method: string,
    route: string,
    body?: string,
    signal?: AbortSignal,
  ): Promise<Buffer | undefined> {
    if (this.#ended) return undefined;
    try {
      const answer = await askSidecar(method, `${this.headers["workpulling-job-url"] ?? ""}/${route}`, body, signal);
      if (answer.status < 300) return answer.body;
      const failure = answer.body.toString().trim();
      if (answer.status === TOO_LARGE) throw new Reject(failure); // a sidecar or producer of 0.8 takes less
      if (answer.status === GONE) this.notifyCancelled();
      else this.#warn(`${method} /${route}`, failure);
    } catch (error) {
      if (error instanceof Reject) throw error;
      this.#warn(`${method} /${route}`, asError(error).message);
    }
    return undefined;
  }

  #warn(request: string, failure: string): void {
    if (!this.#ended) console.warn("workpulling: job %j: %s failed: %s", this.id, request.split("?")[0], failure);
  }
}
