// A fan-out: the members of a batch, and the final step that the flow starts after them.

import { createHash, randomBytes } from "node:crypto";
import { unescape } from "node:querystring";
import {
  BulkSubmitter,
  checkPayloads,
  CHUNK_JOBS,
  type Entry,
  type JobFormat,
  PARENT_HEADER,
  type Payloads,
  UNKNOWN,
} from "./bulk.js";
import type { Content } from "./codec.js";
import type { Request, Response } from "./connection.js";
import { currentJob } from "./context.js";
import { asError, Delay, InvalidRequest, Reject, Unavailable, WorkpullingError } from "./errors.js";
import {
  batchPath,
  type CallOptions,
  closeRequest,
  deadlineOf,
  type Flow,
  isGiven,
  type JobOptions,
  jsonOf,
  now,
  optionHeaders,
  type Receipt,
  signalOf,
  sleep,
} from "./flow.js";
import { type Job, optional } from "./job.js";
import { addTrace } from "./libraries.js";
import { checkOptions } from "./options.js";

const MEMBER_OPTIONS = ["key", "priority", "delay", "notBefore", "expires", "signal"] as const;
const NOT_FOR_MEMBERS = ["id", "batch", "replace", "unique"];
const NOT_FOR_FINAL_STEP = [...NOT_FOR_MEMBERS, "timeout", "delay", "notBefore", "expires"];

// A job that waited longer for room could hold the slot that its own members need to make that room.
const STALL_SECONDS_IN_JOB = 5;
const DELAY_SECONDS = 5;

/** The flow makes the id of a final step from this and the id of its batch. */
export const FINAL_STEP_PREFIX = "|then|";

/** The options that are not declared here apply to the members. */
export interface BatchOptions extends Pick<JobOptions, (typeof MEMBER_OPTIONS)[number]> {
  /** The final step, from a task's prepare. It starts when every member has succeeded. */
  then?: PreparedJob;
  /** Begins the name of the batch. In a job, it tells two fan-outs of one task apart. */
  name?: string;
  /** The batch of the Unavailable that an earlier call threw. This call continues it, and runs no member twice. */
  resume?: string;
  /** The seconds after which the call throws Unavailable. */
  timeout?: number;
}

export type FinalStepOptions = Pick<JobOptions, "key" | "priority">;

/** The members of a batch by their state. */
export interface BatchCounts {
  total: number;
  unfinished: number;
  succeeded: number;
  /** The dead letters, also those that were dropped. */
  failed: number;
  cancelled: number;
}

interface BatchJson {
  total: number;
  counts: Record<"stored" | "confirmed" | "deadLettered" | "dropped" | "cancelled", number>;
}

interface FinalStep extends Content {
  type: string;
  options: FinalStepOptions;
}

/** A submitted batch. */
export class BatchHandle {
  readonly #flow: Flow;

  constructor(
    readonly id: string,
    flow: Flow,
  ) {
    this.#flow = flow;
  }

  /** Reads the counts in one request. The final step is in none of them. */
  async counts(options: CallOptions = {}): Promise<BatchCounts> {
    const signal = signalOf("counts", options);
    const response = await this.#flow.send({ method: "GET", path: batchPath(this.id) }, { signal });
    const { total, counts } = jsonOf(response) as BatchJson;
    const failed = counts.deadLettered + counts.dropped;
    return { total, unfinished: counts.stored, succeeded: counts.confirmed, failed, cancelled: counts.cancelled };
  }

  /** Cancels the unfinished members and the final step. A running job can still succeed. */
  async cancel(options: CallOptions = {}): Promise<void> {
    await this.#flow.cancelBatch(this.id, signalOf("cancel", options));
  }
}

/** A job that is not submitted yet. It must never be callable, or the options that hold it as then would be a thenable. */
export class PreparedJob {
  readonly #flow: string;
  readonly #step: Promise<FinalStep>;

  constructor(flow: string, { type, encode }: JobFormat, input: unknown, options: FinalStepOptions & CallOptions) {
    refuseOptions("prepare", options, NOT_FOR_FINAL_STEP);
    checkOptions("prepare", options, ["key", "priority", "signal"]);
    this.#flow = flow;
    // The input is encoded now, so that a later change to it has no effect. batch reports a failure.
    this.#step = optional(Promise.resolve(encode(input)).then((content) => ({ ...content, type, options })));
  }

  static stepOf(job: unknown, flow: string): Promise<FinalStep> {
    if (!(job instanceof PreparedJob)) throw new TypeError("then takes a prepared job; pass task.prepare(input)");
    if (job.#flow !== flow) {
      throw new TypeError(`the final step belongs to flow ${job.#flow}; pass a task of the members' flow, ${flow}`);
    }
    return job.#step;
  }
}

/** Returns the id of the batch whose final step is running. */
export function currentBatch(): string {
  const id = currentJob()?.headers["ce-workpullingafter"];
  if (!id) throw new Error("this is not the final step of a batch; pass the batch's id to results");
  return unescape(id);
}

const batchesOfAttempt = new WeakMap<Job, Set<string>>();

/** Stores the members, and then closes the batch with its final step, if it has one. */
export async function submitBatch(
  flow: Flow,
  payloads: Payloads,
  { then, name: givenName, resume, timeout, ...options }: BatchOptions,
  format: JobFormat,
): Promise<BatchHandle> {
  refuseOptions("batch", options, NOT_FOR_MEMBERS);
  checkOptions<BatchOptions>("batch", options, ["then", "name", "resume", "timeout", ...MEMBER_OPTIONS]);
  checkPayloads("batch", payloads);
  if (givenName === "") throw new InvalidRequest("the name of a batch must not be empty");
  if (isGiven(resume) && !(resume && typeof resume === "string")) {
    throw new TypeError("resume takes the name of a batch; pass the batch of the error that the earlier call threw");
  }
  const deadline = deadlineOf(timeout);
  const job = currentJob();
  const step = isGiven(then) ? await PreparedJob.stepOf(then, flow.name) : undefined;
  const readable = (givenName ?? format.type).replace(/[^\w.]+/g, "-").slice(0, 40);
  const suffix = job ? digestInJob(job, format.type, givenName, step) : randomBytes(16).toString("hex");
  const name = isGiven(resume) ? resume : `${readable}-${suffix}`;
  const release = job && reserveName(job, `${flow.name}/${name}`, format.type);
  try {
    return new BatchHandle(await new FanOut(flow, name, payloads, options, format, deadline).store(step), flow);
  } catch (error) {
    release?.(); // the handler may repeat the call
    throw error;
  }
}

function refuseOptions(call: string, options: object, names: string[]): void {
  const refused = names.find((name) => isGiven(Reflect.get(options, name)));
  if (refused) throw new TypeError(`the option ${refused} is not for ${call}; leave it out`);
}

function digestOf(text: string, body: Buffer = Buffer.alloc(0)): string {
  return createHash("sha256").update(text).update(body).digest("hex").slice(0, 24);
}

/** Returns the same digest in every attempt. The sequence tells a job from the one that it has replaced. */
function digestInJob(job: Job, type: string, name = "", step?: FinalStep): string {
  const parts = [job.id, job.headers["ce-workpullingsequence"] ?? "", type, name, step?.type ?? ""];
  return digestOf(`${parts.join("\0")}\0`, step?.body);
}

/** Refuses a second use of a name in one attempt, whose members would pass for repeats if they equal the first's. */
function reserveName(job: Job, name: string, type: string): () => void {
  const names = batchesOfAttempt.getOrInsert(job, new Set());
  if (names.has(name))
    throw new Error(`this job has already made this batch of task ${type}; give each call another name`);
  names.add(name);
  return () => names.delete(name);
}

/**
 * Returns a source of ids that do not depend on the order of the payloads, which a repeated query may change.
 *
 * The producer recognises their form, and hides the digest.
 */
function memberIds(batch: string): (content: Content) => string {
  const counts = new Map<string, number>();
  return ({ body }) => {
    const digest = digestOf("", body);
    const equalBefore = counts.get(digest) ?? 0;
    counts.set(digest, equalBefore + 1);
    return `${batch}-${digest}-${equalBefore}`;
  };
}

/** The state of one call of batch. */
class FanOut {
  readonly #submitter: BulkSubmitter;
  readonly #signal?: AbortSignal;
  readonly #inJob = currentJob() !== undefined;
  readonly #chunk: Entry[] = [];
  #listed = 0;
  #giveUpAt = Infinity; // the earlier of the deadline and the end of the wait for progress

  constructor(
    private readonly flow: Flow,
    private readonly name: string,
    payloads: Payloads,
    options: JobOptions,
    format: JobFormat,
    private readonly deadline?: number,
  ) {
    const memberFormat = { ...format, eventId: memberIds(name) };
    this.#submitter = new BulkSubmitter(flow, name, payloads, options, memberFormat, {
      onTaken: (entry) => this.#chunk.push(entry),
      onStored: () => this.#noteProgress(),
    });
    this.#signal = options.signal;
  }

  /** Returns the id of the batch. No final step follows an error about a member. */
  async store(step?: FinalStep): Promise<string> {
    const submitter = this.#submitter;
    submitter.headers["workpulling-fan-out"] = step ? "true" : "without-step";
    submitter.headers["workpulling-resume"] = "true";
    submitter.headers["workpulling-cancellations"] = "0";
    const explain = (error: unknown): never => {
      throw this.#explained(error);
    };
    try {
      this.#noteProgress();
      await submitter.nameParent(currentJob(), (request) => this.#request(request)).catch(explain);
      while (!submitter.exhausted) {
        this.#signal?.throwIfAborted();
        await submitter.take(CHUNK_JOBS);
        this.#noteProgress(); // the iterable's time is not the flow's
        await this.#storeChunk().catch(explain);
      }
    } finally {
      submitter.closeSource();
    }
    const last = step ? this.#stepRequest(step) : closeRequest(this.name);
    const { id } = jsonOf(await this.#request(last).catch(explain)) as Receipt;
    if (!step) return id;
    await this.flow.standIn?.afterSubmit(this.flow.name, [id]);
    return id.slice(FINAL_STEP_PREFIX.length);
  }

  async #storeChunk(): Promise<void> {
    const submitter = this.#submitter;
    this.#throwIfRefused();
    this.#checkDeadline(); // an async source may give nothing to send
    while (submitter.unsent.length > 0) {
      if (submitter.retryCause) {
        if (now() >= this.#giveUpAt) throw submitter.retryCause;
        await sleep(Math.max(0, Math.min(submitter.nextSend, this.#giveUpAt) - now()), this.#signal);
      }
      await submitter.send((request) => this.#request(request));
      this.#throwIfRefused();
    }
    this.#listed += this.#chunk.length;
    this.#chunk.length = 0;
  }

  #stepRequest({ type, body, contentType, options }: FinalStep): Request {
    const batch = encodeURIComponent(this.name);
    const parent = this.#submitter.headers[PARENT_HEADER];
    const headers = {
      ...addTrace(optionHeaders(options)),
      ...(parent && { [PARENT_HEADER]: parent }),
      "content-type": contentType,
      "idempotency-key": batch,
      "workpulling-type": encodeURIComponent(type),
      "workpulling-after": batch,
      "workpulling-fan-out": `members=${this.#listed}`,
      "workpulling-cancellations": "0",
    };
    return { method: "POST", path: "jobs", headers, body, options };
  }

  async #request(request: Request): Promise<Response> {
    this.#checkDeadline();
    return this.flow.send(request, { signal: this.#signal, deadline: this.#giveUpAt, abortAt: this.deadline });
  }

  #throwIfRefused(): void {
    const refused = this.#chunk.find((entry) => entry.outcome !== UNKNOWN);
    if (refused) throw asError(refused.outcome);
  }

  #checkDeadline(): void {
    if (now() < (this.deadline ?? Infinity)) return;
    throw this.#submitter.retryCause ?? new Unavailable("the timeout has passed");
  }

  #noteProgress(): void {
    const stallSeconds = this.#inJob ? STALL_SECONDS_IN_JOB : this.flow.retryFor;
    this.#giveUpAt = Math.min(now() + stallSeconds, this.deadline ?? Infinity);
  }

  /** Turns the flow's refusal into the outcome of the calling job, or into an error that has the remedy. */
  #explained(error: unknown): unknown {
    if (!(error instanceof WorkpullingError)) return error;
    const { problem } = error;
    const batch = `batch ${this.name}`;
    if (error instanceof Unavailable) {
      // A job whose timeout is too short must use up its attempts, instead of being delayed without end.
      if (this.#inJob && this.#giveUpAt !== this.deadline) {
        return new Delay(DELAY_SECONDS, `${batch} waits for its flow: ${error.message}`);
      }
      const message = `${batch} is incomplete: ${error.message}; to continue, repeat the call with that name as resume`;
      return Object.assign(new Unavailable(message, { problem }), { batch: this.name });
    }
    if (problem === "batch-sealed") {
      const message = `${batch} already has its final step, and takes no other members`;
      const advice = "keep the members' arguments equal in every run, or give each call its own name";
      if (this.#inJob) return new Reject(`${advice}, such as that of its page: ${message}`);
      return new InvalidRequest(`${message}; submit those without resume`, { problem });
    }
    if (problem === "batch-cancelled" && this.#inJob) {
      return new Reject(`${batch} was cancelled; to start again, submit a new job`);
    }
    return error;
  }
}
