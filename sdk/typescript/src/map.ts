// Submits payloads as a batch, and returns their outcomes in order.

import { randomUUID } from "node:crypto";
import {
  BulkSubmitter,
  checkPayloads,
  CHUNK_JOBS,
  CHUNK_SECONDS,
  type Entry,
  type JobFormat,
  type Payloads,
  UNKNOWN,
} from "./bulk.js";
import { decodeJobResult } from "./codec.js";
import type { Request } from "./connection.js";
import { currentJob } from "./context.js";
import * as errors from "./errors.js";
import {
  type CallOptions,
  type Flow,
  isGiven,
  JOB_OPTIONS,
  type JobOptions,
  jsonOf,
  now,
  signalOf,
  sleep,
} from "./flow.js";
import { checkOptions } from "./options.js";
import { repeatsFailedJob } from "./status.js";
import { WarningLog } from "./warning.js";

export interface MapOptions extends JobOptions {
  /** The name of the batch. Repeating the call with the same name and payloads resumes an unfinished batch. */
  batch?: string;
  /** Skips the jobs that have succeeded in the batch, even if it is complete or idle. */
  resume?: boolean;
  /** The most jobs that are ahead of the next result. The default is 10,000. */
  window?: number;
}

export const MAP_OPTIONS = ["batch", "resume", "window", ...JOB_OPTIONS] as const;

export function checkMapOptions<Options extends MapOptions>(
  options: Options,
  known: readonly (keyof Options & string)[],
): void {
  if ("unique" in options && isGiven(options.unique))
    throw new TypeError("the option unique is for submit, not for map");
  checkOptions("map", options, known);
}

interface Batch {
  counts: { confirmed: number };
  resumable?: boolean;
  cancellations?: number;
}

export interface Page {
  items: (Record<"id" | "state", string> &
    Partial<Record<"reason" | "error" | "result" | "resultBase64" | "contentType", string>>)[];
  next?: number;
  /** The batch's size. */
  total: number;
}

export const PAGE_JOBS = 1000;
const SWEEP_SECONDS = 1;
const UNREAD_MS = 1000;

/** The outcomes of map. */
export class Results<Result = unknown> implements AsyncIterable<Result | errors.WorkpullingError> {
  /** The name of the batch. */
  readonly batch: string;

  readonly #flow: Flow;
  readonly #name: string;
  readonly #options: MapOptions;
  readonly #window: number;
  readonly #submitter: BulkSubmitter;
  readonly #parent = currentJob();
  readonly #warnings: WarningLog;
  readonly #unreadTimer?: NodeJS.Timeout;
  readonly #outcomes = this.#generate();

  readonly #entries: Entry[] = []; // not yet returned, in order
  #sending?: Promise<void>;
  readonly #running = new Map<string, Entry>(); // stored and without an outcome, in the order of their positions
  #skipped = 0;
  #failedBefore = 0;
  #resumes = false;
  #closed = false;
  #nextSweep = now() + SWEEP_SECONDS;
  #pageSize = PAGE_JOBS;

  constructor(flow: Flow, payloads: Payloads, options: MapOptions, format: JobFormat) {
    checkPayloads("map", payloads);
    this.#window = options.window ?? 10_000;
    if (!(this.#window >= 1)) throw new RangeError("window must be at least 1");
    if (options.resume && options.batch === undefined) throw new TypeError("resume needs the name of the batch");
    flow.checkWait(); // not at the first read, or a job that never reads its map would succeed
    this.batch = options.batch ?? randomUUID();
    this.#flow = flow;
    this.#warnings = new WarningLog(flow.name);
    this.#name = encodeURIComponent(this.batch);
    this.#options = options;
    this.#submitter = new BulkSubmitter(flow, this.batch, payloads, options, format, {
      onTaken: (entry) => this.#entries.push(entry),
      onStored: (entry, receipt) => {
        this.#running.set(entry.id, entry);
        if (this.#resumes && receipt.state === "confirmed") this.#skipped++;
        if (!options.replace && repeatsFailedJob(receipt)) this.#failedBefore++;
      },
    });
    if (Array.isArray(payloads) && payloads.length === 0) return;
    // The timer also holds back a script that would end without having submitted anything.
    this.#unreadTimer = setTimeout(() => {
      const advice = "iterate over it, or use task.batch, or submit with a batch, to start jobs without waiting";
      console.warn("workpulling: flow %s: a map has not been read, so it has submitted nothing; %s", flow.name, advice);
    }, UNREAD_MS);
  }

  [Symbol.asyncIterator](): AsyncIterator<Result | errors.WorkpullingError> {
    return this.#outcomes;
  }

  /** Cancels the unfinished jobs, and submits no more. */
  async cancel(options: CallOptions = {}): Promise<void> {
    const signal = signalOf("cancel", options);
    clearTimeout(this.#unreadTimer);
    this.#submitter.exhausted = true;
    await this.#sending?.catch(() => undefined); // its jobs must join the batch first
    for (const entry of this.#submitter.unsent.splice(0)) {
      entry.outcome = new errors.JobCancelled("the batch was cancelled before the job was stored", {
        problem: "cancelled",
      });
    }
    await this.#flow.cancelBatch(this.batch, signal).catch((error: unknown) => {
      if (!(error instanceof errors.NotFound)) throw error; // no job has joined the batch
    });
    await this.#onBatch("POST", "close", signal);
    this.#closed = true;
  }

  async *#generate(): AsyncGenerator<Result | errors.WorkpullingError> {
    const submitter = this.#submitter;
    clearTimeout(this.#unreadTimer);
    try {
      await this.#begin();
      for (;;) {
        this.#options.signal?.throwIfAborted();
        const ready = this.#entries[0] !== undefined && this.#entries[0].outcome !== UNKNOWN;
        const sent = ready && submitter.awaitsPayload ? false : await this.#submit();
        const head = this.#entries[0];
        if (!head && submitter.exhausted) return;
        // Results can expire, so those behind a slow job are read early.
        if (now() >= this.#nextSweep) await this.#sweep();
        if (head && head.outcome !== UNKNOWN) {
          yield this.#entries.shift()?.outcome as Result | errors.WorkpullingError;
        } else if (head && !sent) {
          const until = submitter.unsent.length
            ? submitter.nextSend - now()
            : submitter.awaitsPayload
              ? CHUNK_SECONDS
              : Infinity;
          const seconds = Math.max(0.001, Math.min(until, SWEEP_SECONDS));
          await (head.id ? this.#await(head, seconds) : sleep(seconds, this.#options.signal));
        }
      }
    } finally {
      submitter.closeSource();
    }
  }

  /** Decides whether the batch is resumed, and notes its cancellations. */
  async #begin(): Promise<void> {
    const { batch: name, resume = false, replace, signal } = this.#options;
    await this.#submitter.nameParent(this.#parent, (request) => this.#flow.send(request, { signal }));
    const request = { method: "GET", path: `batches/${this.#name}?own=true` };
    const batch = name === undefined ? undefined : ((await this.#find(request)) as Batch | undefined);
    this.#resumes = resume || batch?.resumable === true;
    this.#submitter.headers["workpulling-resume"] = String(this.#resumes);
    this.#submitter.headers["workpulling-cancellations"] = String(batch?.cancellations ?? 0);
    if (batch?.counts.confirmed && !this.#resumes && !replace) {
      this.#log(
        "has run before. Jobs that ended before the flow's deduplication window will run again; " +
          "resume: true skips those that have succeeded.",
      );
    }
  }

  #logSkipped(): void {
    const notes = [];
    if (this.#skipped) notes.push(`was resumed; skipped jobs that had succeeded: ${this.#skipped}`);
    if (this.#failedBefore)
      notes.push(`has cancelled or dead jobs, which run again only with replace: true (${this.#failedBefore})`);
    if (notes.length) this.#log(notes.join("; it "));
  }

  #log(text: string): void {
    console.warn("workpulling: flow %s: batch %s %s", this.#flow.name, this.batch, text);
  }

  /** Sends one request of jobs if there is room, and returns whether it did. */
  async #submit(): Promise<boolean> {
    const submitter = this.#submitter;
    const room = this.#window - this.#entries.length;
    if (!submitter.unsent.length && !submitter.exhausted && room >= Math.min(CHUNK_JOBS, this.#window / 2)) {
      try {
        await submitter.take(Math.min(room, CHUNK_JOBS));
      } catch (error) {
        if (submitter.unsent.length) await submitter.send(); // the payloads before the iterable's failure
        throw error;
      }
    }
    const due = submitter.unsent.length > 0 && now() >= submitter.nextSend;
    if (due) await (this.#sending = submitter.send());
    if (submitter.exhausted && !submitter.unsent.length && !this.#closed) {
      // A named batch without payloads completes too, because its callback may start the next stage.
      await this.#onBatch(
        "POST",
        this.#options.batch !== undefined && !submitter.taken ? "close?create=true" : "close",
      );
      this.#closed = true;
      this.#logSkipped();
    }
    return due;
  }

  async #await(head: Entry, seconds: number): Promise<void> {
    const wait = { began: now(), signal: this.#options.signal };
    try {
      const { state } = jsonOf(await this.#flow.poll(head.id, "", wait, seconds)) as { state: string };
      if (state === "stored") return;
    } catch (error) {
      if (!(error instanceof errors.NotFound)) throw error; // the batch may still know how the job ended
    }
    const before = this.#running.size;
    await this.#readPage(head.position - 1, this.#pageSize);
    this.#pageSize = Math.min(Math.max(2 * (before - this.#running.size), 16), PAGE_JOBS);
    if (head.outcome !== UNKNOWN) return;
    head.outcome = await this.#flow.result(head.id, wait).catch((error: unknown) => {
      const final = [errors.JobFailed, errors.JobCancelled, errors.ResultUnavailable, errors.NotFound];
      if (final.some((kind) => error instanceof kind)) return error;
      throw error;
    });
    this.#running.delete(head.id);
  }

  async #sweep(): Promise<void> {
    let read: number | undefined = 0;
    const before = this.#running.size;
    for (const { position } of [...this.#running.values()]) {
      if (read !== undefined && position > read) read = await this.#readPage(position - 1, PAGE_JOBS);
    }
    if (before > 0 && this.#running.size === before && this.#warnings.due) await this.#readWarning();
    this.#nextSweep = now() + SWEEP_SECONDS;
  }

  async #readWarning(): Promise<void> {
    try {
      const request = { method: "GET", path: `batches/${this.#name}` };
      this.#warnings.report(jsonOf(await this.#flow.send(request, { signal: this.#options.signal, deadline: 0 })));
    } catch (error) {
      if (!(error instanceof errors.WorkpullingError)) throw error; // a warning is worth neither a retry nor the map's end
    }
  }

  /** Records the outcomes of a page, and returns its last position if more follow. */
  async #readPage(after: number, limit: number): Promise<number | undefined> {
    const page = await this.#onBatch("GET", `results?after=${after}&limit=${limit}`);
    for (const item of page?.items ?? []) {
      const entry = this.#running.get(item.id);
      if (!entry || item.state === "stored" || item.state === "unknown") continue;
      entry.outcome = outcomeOf(item);
      this.#running.delete(item.id);
    }
    return page?.next;
  }

  /** Returns undefined if no job has joined the batch. */
  async #onBatch(method: string, route: string, signal?: AbortSignal): Promise<Page | undefined> {
    return (await this.#find({ method, path: `batches/${this.#name}/${route}` }, signal)) as Page | undefined;
  }

  /** Returns undefined for an answer of 404. */
  async #find(request: Request, signal?: AbortSignal): Promise<unknown> {
    try {
      return await this.#json(request, signal);
    } catch (error) {
      if (error instanceof errors.NotFound) return undefined;
      throw error;
    }
  }

  async #json(request: Request, signal = this.#options.signal): Promise<unknown> {
    return jsonOf(await this.#flow.send(request, { signal }));
  }
}

/** Returns a job's result, or the error that stands for it. */
export function outcomeOf({
  id: jobId,
  state,
  reason = "",
  error,
  result,
  resultBase64 = "",
  contentType = "",
}: Page["items"][number]): unknown {
  if (state === "stored")
    return new errors.NotFinished(`the job ${jobId} waits or runs`, { problem: "not-finished", jobId });
  if (state === "unknown")
    return new errors.ResultUnavailable(`the flow no longer knows how the job ${jobId} ended`, { jobId });
  if (state === "cancelled")
    return new errors.JobCancelled(`the job ${jobId} was cancelled`, { problem: "cancelled", jobId });
  if (state !== "confirmed") {
    const message = [`the job ${jobId} is ${state}`, reason].filter(Boolean).join(": ");
    return new errors.JobFailed(message, { problem: "dead-lettered", jobId });
  }
  if (error !== undefined) return new errors.ResultUnavailable(error, { jobId });
  const body = result === undefined ? Buffer.from(resultBase64, "base64") : Buffer.from(result);
  try {
    return decodeJobResult({ body, contentType }, jobId);
  } catch (unavailable) {
    return unavailable;
  }
}
