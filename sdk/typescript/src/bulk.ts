// Submits the jobs of a batch in bulk, for map and batch.

import { type Content, encodeEvent } from "./codec.js";
import type { Request, Response } from "./connection.js";
import * as errors from "./errors.js";
import { type Flow, type JobOptions, jsonOf, now, optionHeaders, sleep } from "./flow.js";
import type { Job } from "./job.js";
import { addTrace } from "./libraries.js";

/** How payloads become jobs. */
export interface JobFormat {
  type: string;
  encode: (payload: unknown) => Content | Promise<Content>;
  /** Returns the id of the payload's event. The default is the payload's number. */
  eventId?: (content: Content) => string;
}

/** A payload on its way to an outcome. */
export interface Entry {
  event: string; // emptied once the flow has answered
  id: string;
  // position is the expected place in the batch. It only says which page to read: outcomes are matched by id.
  position: number;
  outcome: unknown;
}

interface Receipt {
  id: string;
  status: number;
  state?: string;
  problem?: { type?: string; retryAfterSeconds?: number };
}

interface Listener {
  onTaken: (entry: Entry) => void;
  onStored?: (entry: Entry, receipt: Receipt) => void;
}

/** The outcome of an entry that has none yet. */
export const UNKNOWN = Symbol("unknown");
export const PARENT_HEADER = "workpulling-parent";
export const CHUNK_JOBS = 500;
const CHUNK_BYTES = 1 << 20;
export const CHUNK_SECONDS = 0.05; // a slow source of payloads does not hold back those that it has given

export type Payloads = Iterable<unknown> | AsyncIterable<unknown>;

export function checkPayloads(call: string, payloads: Payloads): void {
  if (typeof payloads === "string" || ArrayBuffer.isView(payloads)) {
    throw new TypeError(`${call} takes an array or another iterable of payloads; use submit for one`);
  }
}

/** Turns payloads into jobs, a chunk at a time. A payload that cannot become a job gets its error as its outcome. */
export class BulkSubmitter {
  readonly headers: Record<string, string>;
  /** The entries that the flow has not stored or refused yet. */
  unsent: Entry[] = [];
  /** The number of payloads so far. */
  taken = 0;
  /** No more payloads are taken. */
  exhausted = false;
  /** The time before which a flow that was full should get no request. */
  nextSend = 0;
  /** Why the last request has left jobs unsent. */
  retryCause?: Error;

  readonly #flow: Flow;
  readonly #name: string;
  readonly #options: JobOptions;
  readonly #format: JobFormat;
  readonly #listener: Listener;
  readonly #source: Iterator<unknown> | AsyncIterator<unknown>;
  #pending?: Promise<IteratorResult<unknown>>; // the payload that an async source has not given yet
  #stored = 0;
  #refusals = 0;

  constructor(
    flow: Flow,
    batch: string,
    payloads: Payloads,
    options: JobOptions,
    format: JobFormat,
    listener: Listener,
  ) {
    this.#flow = flow;
    this.#name = encodeURIComponent(batch);
    this.#options = options;
    this.#format = format;
    this.#listener = listener;
    this.headers = {
      ...addTrace(optionHeaders(options)),
      "content-type": "application/cloudevents-batch+json",
      "workpulling-batch": this.#name,
    };
    this.#source = Symbol.asyncIterator in payloads ? payloads[Symbol.asyncIterator]() : payloads[Symbol.iterator]();
  }

  get awaitsPayload(): boolean {
    return this.#pending !== undefined;
  }

  /** Names the job that submits the batch, so that cancelling that job cancels the batch. */
  async nameParent(job: Job | undefined, exchange: (request: Request) => Promise<Response>): Promise<void> {
    if (job?.flow !== this.#flow.name) return;
    // A producer of release 0.8 would refuse the header.
    const { capabilities } = jsonOf(await exchange({ method: "GET", path: "capabilities" })) as {
      capabilities: string[];
    };
    if (capabilities.includes("parent")) this.headers[PARENT_HEADER] = encodeURIComponent(job.id);
  }

  closeSource(): void {
    // It is not awaited, because a source that waits for its next payload would answer only after that.
    Promise.resolve(this.#source.return?.()).catch(() => undefined);
  }

  /** Adds up to count payloads to unsent. */
  async take(count: number): Promise<void> {
    const until = now() + CHUNK_SECONDS;
    let timeout: Promise<void> | undefined;
    for (let size = 0; count > 0 && size < CHUNK_BYTES && now() < until; count--) {
      let step = this.#pending ?? this.#source.next();
      if ("then" in step) {
        const given = await Promise.race([(this.#pending = step), (timeout ??= sleep(CHUNK_SECONDS))]);
        if (!given || this.exhausted) return;
        [step, this.#pending] = [given, undefined];
      }
      if (step.done) {
        this.exhausted = true;
        return;
      }
      let content: Content | Error;
      try {
        const encoded = this.#format.encode(step.value);
        content = "then" in encoded ? await encoded : encoded;
      } catch (error) {
        content = errors.asError(error);
      }
      if (this.exhausted) return; // cancelled meanwhile
      size += this.#add(content).event.length;
    }
  }

  #add(content: Content | Error): Entry {
    const entry: Entry = { event: "", id: "", position: 0, outcome: UNKNOWN };
    const number = String(++this.taken);
    this.#listener.onTaken(entry);
    if (errors.isError(content)) {
      entry.outcome = new errors.InvalidRequest(`payload ${number}: ${content.message}`);
      return entry;
    }
    const id = this.#format.eventId?.(content) ?? number;
    const contentType = this.#options.contentType ?? content.contentType;
    entry.event = encodeEvent(this.#format.type, `batches/${this.#name}`, id, { body: content.body, contentType });
    this.unsent.push(entry);
    return entry;
  }

  /** Sends one request of unsent jobs. Those for which the flow has no room stay unsent. */
  async send(
    exchange = (request: Request): Promise<Response> => this.#flow.send(request, { signal: this.#options.signal }),
  ): Promise<void> {
    // A large job goes alone, so that the flow's limit on a request refuses no other job with it.
    const large = this.unsent.length > 1 && (this.unsent.at(-1)?.event.length ?? 0) > CHUNK_BYTES;
    const chunk = large ? this.unsent.slice(0, -1) : this.unsent;
    const body = Buffer.from(`[${chunk.map((entry) => entry.event).join(",")}]`);
    let receipts: Receipt[] = [];
    try {
      const request = { method: "POST", path: "jobs", headers: this.headers, body, options: this.#options };
      receipts = jsonOf(await exchange(request)) as Receipt[];
    } catch (error) {
      if (!(error instanceof errors.InvalidRequest) || error.problem !== "too-large") throw error;
      for (const entry of chunk) [entry.outcome, entry.event] = [error, ""];
    }
    let cause: Error | undefined;
    let cancellation: Error | undefined;
    let retryAfter = 0;
    for (const [index, entry] of chunk.entries()) {
      const receipt = receipts[index];
      if (!receipt) break;
      if (!receipt.problem) {
        [entry.id, entry.position, entry.event] = [receipt.id, ++this.#stored, ""];
        this.#refusals = 0;
        this.#listener.onStored?.(entry, receipt);
      } else if (receipt.problem.type?.endsWith("/batch-cancelled")) {
        cancellation = errors.errorOf(receipt.status, receipt.problem);
      } else if (errors.retriedStatuses.has(receipt.status)) {
        cause ??= errors.errorOf(receipt.status, receipt.problem);
        retryAfter = Math.max(retryAfter, receipt.problem.retryAfterSeconds ?? 0);
      } else {
        [entry.outcome, entry.event] = [errors.errorOf(receipt.status, receipt.problem, receipt.id || undefined), ""];
      }
    }
    this.unsent = this.unsent.filter((entry) => entry.event);
    if (cancellation) throw cancellation;
    this.retryCause = cause;
    if (cause) this.nextSend = now() + this.#flow.pause(++this.#refusals, cause, retryAfter);
    await this.#flow.standIn?.afterSubmit(
      this.#flow.name,
      chunk.map((entry) => entry.id),
    );
  }
}
