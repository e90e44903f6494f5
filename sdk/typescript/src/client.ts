// The client, and the handle of a submitted job.

import { randomUUIDv7 } from "node:crypto";
import { BatchHandle } from "./batch.js";
import { batchItems } from "./batch-results.js";
import { type Content, encode } from "./codec.js";
import type { Location, Response } from "./connection.js";
import { currentJob } from "./context.js";
import {
  ConfigurationError,
  IdReused,
  InvalidRequest,
  NotFinished,
  NotFound,
  Unavailable,
  type WorkpullingError,
} from "./errors.js";
import {
  appId,
  type CallOptions,
  closeRequest,
  deadlineOf,
  Flow,
  isGiven,
  JOB_OPTIONS,
  jobPath,
  jsonOf,
  now,
  optionHeaders,
  type Receipt,
  type SendOptions,
  signalOf,
  sleep,
  startWait,
  type Submission,
  type SubmitOptions,
  type Wait,
  type WaitOptions,
} from "./flow.js";
import { DEFAULT_TYPE } from "./job.js";
import { addTrace } from "./libraries.js";
import { countJobs, type JobCounts, type JobFilter, listJobs, type RetryFilter, retryJobs } from "./listing.js";
import { checkMapOptions, MAP_OPTIONS, type MapOptions, outcomeOf, Results } from "./map.js";
import { checkOptions } from "./options.js";
import {
  cancellationOf,
  checkSchedule,
  type OptOut,
  Outbox,
  type OutboxOptions,
  rowOf,
  type Transaction,
  type TransactionOptions,
} from "./outbox.js";
import { replaceJob, UNIQUE_ADVICE } from "./replace.js";
import { describeEndedJob, type JobStatus, repeatsFailedJob, statusOf } from "./status.js";

export interface ClientOptions extends Location, OutboxOptions {
  /** The seconds for which a request without success is repeated. The default is 120. */
  retryFor?: number;
  /** Lets a job wait for other jobs of its flow, which otherwise rejects it. The pool stops once all slots wait. */
  allowWaitInJob?: boolean;
}

export const CLIENT_OPTIONS = [
  "namespace",
  "url",
  "socket",
  "tokenFile",
  "caFile",
  "retryFor",
  "allowWaitInJob",
  "outbox",
  "transaction",
] as const;

export const SUBMIT_OPTIONS = ["id", "batch", "timeout", "unique", "transaction", ...JOB_OPTIONS] as const;
const NOT_WITH_UNIQUE = ["id", "replace", "batch", "expires", "notBefore"] as const;

const MAX_UNIQUE_NAME_BYTES = 256;
const OUTBOX_WARNING_SECONDS = 10;

const isUnknownJob = (error: unknown): error is NotFound => error instanceof NotFound && error.problem === "not-found";
const notArrived = (id: string): string =>
  `the flow does not know the job ${id}; ` +
  "its transaction may be open or rolled back, its row may wait in the outbox, or it ended long ago; " +
  "`workpulling status` shows the flow's source";

export interface CancelOptions extends CallOptions {
  /**
   * That of submit, with the same default. The call then only inserts a row, and returns true. The job is cancelled
   * after the commit, and an unknown id is no error.
   */
  transaction?: Transaction | false;
}

/** A submitted job. Until the flow has taken the job of a transaction, the calls that ask the flow throw NotFound. */
export class JobHandle<Result = unknown> {
  readonly #flow: Flow;
  readonly #outbox: Outbox;
  /** The option of the task whose method job has made the handle. */
  readonly #defaults: Pick<CancelOptions, "transaction">;
  /** The submission, if it was made in a transaction. */
  readonly #inserted?: Submission;

  constructor(
    readonly id: string,
    flow: Flow,
    outbox: Outbox,
    inserted?: Submission,
    defaults: Pick<CancelOptions, "transaction"> = {},
  ) {
    this.#flow = flow;
    this.#outbox = outbox;
    this.#defaults = defaults;
    this.#inserted = inserted;
  }

  async status(options: CallOptions = {}): Promise<JobStatus> {
    return statusOf(jsonOf(await this.#send("GET", "", signalOf("status", options))));
  }

  /** Returns the status once the job has ended in any way. */
  async wait(options: WaitOptions = {}): Promise<JobStatus> {
    const wait = startWait("wait", options);
    await this.#checkWait(options);
    for (;;) {
      const status = statusOf(jsonOf(await this.#onceKnown(wait, () => this.#flow.poll(this.id, "", wait))));
      if (status.state === "succeeded") await this.#checkSuccess(options.signal);
      if (status.finished) return status;
      this.#flow.jobWarnings.report(status.details);
      if (now() >= (wait.deadline ?? Infinity)) {
        const message = `the job ${this.id} is ${status.state} after ${options.timeout ?? 0} s`;
        throw new NotFinished(message, { problem: "not-finished", jobId: this.id });
      }
    }
  }

  /** Returns the handler's value, or throws JobFailed, JobCancelled or ResultUnavailable. */
  async result(options: WaitOptions = {}): Promise<Result> {
    const wait = startWait("result", options);
    await this.#checkWait(options);
    const result = await this.#onceKnown(wait, () => this.#flow.result(this.id, wait));
    await this.#checkSuccess(options.signal);
    return result as Result;
  }

  /** Throws IdReused if the job that has succeeded is another call's. The insert could not know that. */
  async #checkSuccess(signal?: AbortSignal): Promise<void> {
    if (this.#inserted?.options.id === undefined) return;
    const headers = { ...this.#inserted.headers, "workpulling-compare": "true" };
    await this.#flow.send({ ...this.#inserted, headers }, { jobId: this.id, signal });
  }

  /** Returns false if the job had finished. A running job can still succeed. */
  async cancel(options: CancelOptions = {}): Promise<boolean> {
    checkOptions("cancel", options, ["signal", "transaction"]);
    const transaction = this.#outbox.transactionOf({ ...this.#defaults, ...options });
    if (!transaction) return this.#change("DELETE", "", options.signal);
    checkText("id", this.id);
    const row = cancellationOf(this.id);
    options.signal?.throwIfAborted();
    if (this.#flow.standIn) {
      await this.#change("DELETE", "").catch((error: unknown) => {
        if (!isUnknownJob(error)) throw error;
      });
    } else {
      await this.#outbox.insert(transaction, row);
    }
    return true;
  }

  /**
   * Runs a failed job again now, or releases a held final step.
   *
   * It returns false if the job has succeeded, or was cancelled or dropped.
   */
  async retry(options: CallOptions = {}): Promise<boolean> {
    return this.#change("POST", "/retry", signalOf("retry", options));
  }

  async #change(method: string, route: string, signal?: AbortSignal): Promise<boolean> {
    try {
      await this.#send(method, route, signal);
      return true;
    } catch (error) {
      if (error instanceof InvalidRequest && error.problem === "already-finished") return false;
      throw error;
    }
  }

  /** Is Flow.checkWait, but allows a call that returns at once. */
  async #checkWait({ timeout, signal }: WaitOptions): Promise<void> {
    if (this.#inserted?.options.replace) {
      throw new InvalidRequest(
        "a replacement in a transaction cannot be awaited, because the flow has the earlier job until it reads the " +
          "row; to follow the job, replace it with transaction: false",
      );
    }
    if (timeout === 0 || !this.#flow.forbidsWait) return;
    const hasEnded = await this.status({ signal }).then(
      ({ finished }) => finished,
      (error: unknown) => {
        if (!isUnknownJob(error)) throw error;
        return !this.#inserted;
      },
    );
    if (!hasEnded) this.#flow.checkWait();
  }

  async #send(method: string, route: string, signal?: AbortSignal): Promise<Response> {
    try {
      return await this.#flow.send({ method, path: jobPath(this.id) + route }, { jobId: this.id, signal });
    } catch (error) {
      if (!isUnknownJob(error) || !this.#inserted) throw error;
      throw new NotFound(notArrived(this.id), error);
    }
  }

  /** Repeats the request for a transaction's job while the flow is down or has not taken the job. */
  async #onceKnown<T>({ began, deadline = Infinity, signal }: Wait, request: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await request();
      } catch (error) {
        const isUnknown = isUnknownJob(error);
        const mayArrive = isUnknown || error instanceof Unavailable;
        if (!mayArrive || !this.#inserted) throw error;
        if (now() >= deadline) {
          throw isUnknown ? new NotFinished(notArrived(this.id), { problem: "not-finished", jobId: this.id }) : error;
        }
        const waited = now() - began;
        if (isUnknown && waited > OUTBOX_WARNING_SECONDS)
          this.#flow.jobWarnings.report({ warning: notArrived(this.id) });
        await sleep(Math.max(0, Math.min(0.02 + waited / 4, 1, deadline - now())), signal);
      }
    }
  }
}

function unknownId(): never {
  throw new InvalidRequest(
    "a unique call in a transaction has no handle, because the flow chooses its job after the commit; " +
      "to follow the job, submit it with transaction: false",
  );
}

export function flowOf(flow: string, { retryFor = 120, allowWaitInJob, ...location }: ClientOptions): Flow {
  // Both become part of the host that receives the token.
  for (const name of [flow, location.namespace ?? "default"]) {
    if (typeof name !== "string" || !/^[a-z0-9-]+$/.test(name)) {
      throw new ConfigurationError(
        `"${name}" is not the name of a flow or a namespace; pass an address as the url option`,
      );
    }
  }
  return new Flow(flow, retryFor, location, allowWaitInJob);
}

/** Reports whether a header carries the text unchanged. */
export function isPrintable(text: unknown): boolean {
  return typeof text === "string" && text !== "" && text === text.trim() && !/[\p{Cc}\p{Cs}]/u.test(text);
}

function checkText(name: string, text: string): void {
  if (isPrintable(text)) return;
  throw new InvalidRequest(`the ${name} ${JSON.stringify(text)} must be a printable string without spaces around it`);
}

function uniqueHeader(unique: boolean | string): string {
  if (typeof unique === "boolean") return "true";
  checkText("unique name", unique);
  if (Buffer.byteLength(unique) > MAX_UNIQUE_NAME_BYTES) {
    throw new InvalidRequest(`the unique name has more than ${MAX_UNIQUE_NAME_BYTES} bytes; shorten or hash it`);
  }
  return `name=${encodeURIComponent(unique)}`;
}

/** Submits one job, through the outbox if it has a transaction. */
export async function submit<Result>(
  flow: Flow,
  outbox: Outbox,
  content: Content,
  given: TransactionOptions,
  type = given.type,
): Promise<JobHandle<Result>> {
  const transaction = outbox.transactionOfSubmission(type, given);
  // A failed statement aborts the transaction, so every check comes first.
  if (transaction) checkSchedule(given);
  // Ids that rise with the time share the pages of a queue's index.
  const { id: key = randomUUIDv7() } = given;
  const request = requestOf(content, given, key, type);
  if (!transaction) {
    const { id } = await store(flow, request, key);
    await flow.standIn?.afterSubmit(flow.name, [id]);
    return new JobHandle(id, flow, outbox);
  }
  await insert(flow, outbox, transaction, request, key);
  const handle = new JobHandle<Result>(appId(key), flow, outbox, request);
  return isGiven(given.unique) ? Object.defineProperty(handle, "id", { get: unknownId, enumerable: false }) : handle;
}

function requestOf({ body, contentType }: Content, options: SubmitOptions, id: string, type?: string): Submission {
  const { batch, unique } = options;
  if (type !== undefined) checkText("type", type);
  const conflict = isGiven(unique) && NOT_WITH_UNIQUE.find((name) => isGiven(options[name]));
  if (conflict) throw new TypeError(`unique cannot be combined with ${conflict}; leave out one of them`);
  if (batch === "") throw new InvalidRequest("the name of a batch must not be empty"); // the job would join none
  checkText("id", id);
  const headers = addTrace(optionHeaders(options));
  headers["idempotency-key"] = Buffer.from(id).toString("latin1"); // Node.js writes one byte for each character
  headers["content-type"] = options.contentType ?? contentType;
  if (batch !== undefined) headers["workpulling-batch"] = encodeURIComponent(batch);
  if (isGiven(unique)) headers["workpulling-unique"] = uniqueHeader(unique);
  if (type !== undefined) headers["workpulling-type"] = encodeURIComponent(type);
  return { method: "POST", path: "jobs", headers, body, options };
}

/** A test's capture takes the job instead of the table, because the test's transaction may never commit. */
async function insert(
  flow: Flow,
  outbox: Outbox,
  transaction: Transaction,
  request: Submission,
  key: string,
): Promise<void> {
  const row = rowOf(request, key);
  request.options.signal?.throwIfAborted();
  const { standIn } = flow;
  if (!standIn) return outbox.insert(transaction, row);
  const warn = (cause: string): void => {
    console.warn("workpulling: flow %s: the outbox would set this job's row aside: %s", flow.name, cause);
  };
  let receipt: Receipt;
  try {
    receipt = jsonOf(await flow.send(request, { jobId: key })) as Receipt;
  } catch (error) {
    if (!(error instanceof IdReused)) throw error;
    warn(error.message);
    return;
  }
  if (repeatsFailedJob(receipt)) warn(describeEndedJob(key, receipt.state));
  await standIn.afterSubmit(flow.name, [receipt.id]);
}

async function store(flow: Flow, request: Submission, id: string): Promise<Receipt> {
  const { options } = request;
  const { batch, replace, signal } = options;
  const deadline = deadlineOf(options.timeout);
  const sending = { jobId: id, signal, deadline, abortAt: deadline };
  let isRepeatExpected = batch !== undefined || callerHasRunBefore();
  const storing = { ...sending, onResend: () => (isRepeatExpected = true) };
  const receipt = replace
    ? await replaceJob(flow, id, request, storing)
    : (jsonOf(await flow.send(request, storing)) as Receipt);
  const isCallersId = id === options.id;
  if (receipt.new || !isCallersId) return receipt;
  if (!isRepeatExpected) await checkRepeat(flow, id, receipt, replace, sending);
  else if (repeatsFailedJob(receipt)) flow.warnNotRun(id, receipt.state, batch);
  return receipt;
}

/** Reports whether the calling job may have made the submission in an earlier run, and must be able to go on. */
function callerHasRunBefore(): boolean {
  const job = currentJob();
  return job !== undefined && (job.attempt > 1 || job.headers["ce-workpullingredelivered"] === "true");
}

/** Throws IdReused if a call that has stored nothing does not lead to the run that it asks for. */
async function checkRepeat(
  flow: Flow,
  id: string,
  receipt: Receipt,
  replace: boolean | undefined,
  sending: SendOptions,
): Promise<void> {
  const details = { problem: "id-reused", jobId: id };
  if (repeatsFailedJob(receipt)) throw new IdReused(describeEndedJob(id, receipt.state), details);
  if (!replace) return;
  let cause = "it has ended";
  if (receipt.state === "stored") {
    const { finished, worker } = await flow.lookUp(receipt.id, sending);
    if (!finished && !worker) return; // an equal job that waits needs no replacement
    if (!finished) cause = "a worker has it";
  }
  throw new IdReused(`job ${JSON.stringify(id)} was not replaced, because ${cause}; ${UNIQUE_ADVICE}`, details);
}

/** Lets an App tell its client which tasks are transactional. */
export const outboxes = new WeakMap<object, Outbox>();

/**
 * Submits jobs to one flow. It finds the flow by itself in a pod and beside a `workpulling run`.
 *
 * All clients of a process share 32 connections to each host. They use neither fetch nor the global agents, and
 * verify against the flow's CA despite NODE_TLS_REJECT_UNAUTHORIZED.
 *
 * A client watches up to 100 jobs at once. It polls further ones, at an interval that grows to four seconds for each
 * thousand jobs. Its handles warn about failing jobs at most once in five minutes, and so does each map.
 */
export class Client<Payload = unknown, Result = unknown> {
  readonly #flow: Flow;
  readonly #outbox: Outbox;

  constructor(flow: string, options: ClientOptions = {}) {
    checkOptions("Client", options, CLIENT_OPTIONS);
    this.#flow = flowOf(flow, options);
    this.#outbox = new Outbox(this.#flow, options);
    outboxes.set(this, this.#outbox);
  }

  /** Returns once the job is stored. Repeating the call with the same id stores no second job. */
  async submit(payload: Payload, options: TransactionOptions = {}): Promise<JobHandle<Result>> {
    checkOptions("submit", options, SUBMIT_OPTIONS);
    return submit(this.#flow, this.#outbox, encode(payload), options);
  }

  /** Returns the handle of an earlier job, by its handle's id or by the id that you gave it. */
  job(id: string): JobHandle<Result> {
    return new JobHandle(id, this.#flow, this.#outbox);
  }

  /**
   * Submits the payloads while you iterate, and yields in order each one's result or WorkpullingError.
   *
   * It takes type and the scheduling options, and waits while the backlog is full. At most window (10,000) jobs are
   * ahead of the next result, and results behind a slow job wait in memory. If another client cancels the whole
   * batch, it throws JobCancelled. Without resume, jobs that have succeeded in a named batch can run again.
   */
  map(payloads: Iterable<Payload> | AsyncIterable<Payload>, given: MapOptions & OptOut = {}): Results<Result> {
    const options = this.#outbox.withoutTransaction("map", given);
    checkMapOptions(options, MAP_OPTIONS);
    const { type = DEFAULT_TYPE } = options;
    checkText("type", type);
    return new Results(this.#flow, payloads, options, { type, encode });
  }

  /** Returns the handle of an earlier batch, by its handle's id. */
  batch(id: string): BatchHandle {
    return new BatchHandle(id, this.#flow);
  }

  /** Counts the unfinished jobs and dead letters of the flow, or of the task with the name in type. */
  async counts(options: CallOptions & { type?: string } = {}): Promise<JobCounts> {
    checkOptions("counts", options, ["type", "signal"]);
    if (options.type !== undefined) checkText("type", options.type);
    return countJobs(this.#flow, options.type, options.signal);
  }

  /** Yields the flow's jobs, oldest first, and reads pages as you iterate. */
  jobs(filter: JobFilter = {}): AsyncGenerator<JobStatus, void> {
    checkOptions("jobs", filter, ["state", "type", "key", "since", "signal"]);
    return listJobs(this.#flow, filter);
  }

  /** Ends the back-off of the matching "retrying" jobs, or redrives the "failed" ones. It returns how many. */
  async retryJobs(filter: RetryFilter): Promise<number> {
    checkOptions("retryJobs", filter, ["state", "type", "key", "since", "signal"]);
    return retryJobs(this.#flow, filter);
  }

  /** Says that no more jobs follow, so that the batch completes when its jobs have ended. It can be empty. */
  async closeBatch(name: string, options: CallOptions = {}): Promise<void> {
    await this.#flow.send(closeRequest(name), { signal: signalOf("closeBatch", options) });
  }

  /**
   * Yields each job's id with its result or WorkpullingError, in the order of submission. It does not wait.
   *
   * An unfinished job yields NotFinished.
   */
  async *batchResults(
    name: string,
    options: CallOptions = {},
  ): AsyncGenerator<[id: string, outcome: Result | WorkpullingError], void> {
    for await (const item of batchItems(this.#flow, name, signalOf("batchResults", options))) {
      yield [item.id, outcomeOf(item) as Result | WorkpullingError];
    }
  }
}
