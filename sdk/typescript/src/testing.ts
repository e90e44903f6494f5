// Runs a job through a worker without a server.

import { type Task, TASK, type TaskParts } from "./app.js";
import { decodeResult, encode, toJson } from "./codec.js";
import { Attempt, DEFAULT_TYPE } from "./job.js";
import { checkOptions } from "./options.js";
import type { HttpWorker, Worker } from "./worker.js";

export interface Progress {
  percent?: number;
  message?: string;
}

/** How a job ended. */
export interface Outcome {
  state: "confirmed" | "failed" | "rejected" | "delayed" | "cancelled";
  /** What a client would receive. */
  result: unknown;
  /** What the handler threw, or the ResultUnavailable of a confirmed job whose result is omitted. */
  error: Error | undefined;
  checkpoint: unknown;
  progress: Progress[];
  /** Is present if the handler asked for a fresh worker. */
  replaceWorker?: true;
}

export interface RunOptions {
  id?: string;
  attempt?: number;
  /** The attempt is the last that the flow allows. */
  lastAttempt?: boolean;
  key?: string;
  /** The job's type, which chooses the task of an App. */
  type?: string;
  flow?: string;
  checkpoint?: unknown;
  cancelled?: boolean;
  draining?: boolean;
}

const MAX_CHECKPOINT_BYTES = 64 << 10;

/** Records its reports instead of sending them. */
class RecordedAttempt extends Attempt {
  readonly reports: Progress[] = [];
  protected override reportIntervalMs = 0;

  protected override send(_: string, route: string, body = ""): Promise<Buffer | undefined> {
    if (route === "progress") {
      const { percent, message } = JSON.parse(body) as Progress;
      this.reports.push({ percent, message });
    }
    return Promise.resolve(Buffer.byteLength(body) <= MAX_CHECKPOINT_BYTES ? Buffer.alloc(0) : undefined);
  }
}

/** Passes one job through the worker's startup, checks, handler and encoding. Concurrent calls can share a batched call. */
export async function runJob<Input = unknown>(
  target: Worker | Task<Input>,
  payload: NoInfer<Input>,
  options: RunOptions = {},
): Promise<Outcome> {
  checkOptions("runJob", options, [
    "id",
    "attempt",
    "lastAttempt",
    "key",
    "type",
    "flow",
    "checkpoint",
    "cancelled",
    "draining",
  ]);
  const task = (target as { [TASK]?: TaskParts })[TASK];
  const worker = task?.app ?? target;
  if (!("answer" in worker)) throw new TypeError("pass an App, a task, or what worker or batchedWorker has returned");
  const content = task ? await task.encode(payload) : encode(payload);
  const job = new RecordedAttempt({
    "content-type": content.contentType,
    "ce-workpullingmessageid": encodeURIComponent(options.id ?? "test"),
    "ce-workpullingattempt": String(options.attempt ?? 1),
    "ce-type": encodeURIComponent(task?.type ?? options.type ?? DEFAULT_TYPE),
    "x-workpulling-flow": options.flow ?? ("flow" in worker ? String(worker.flow) : "test"),
    "workpulling-key": encodeURIComponent(options.key ?? ""),
  });
  if (options.checkpoint !== undefined) job.checkpoint = JSON.parse(toJson(options.checkpoint));
  job.lastAttempt = options.lastAttempt ?? false;
  job.cancelled = options.cancelled ?? false;
  job.draining = options.draining ?? false;
  await (worker as HttpWorker).start();
  const answer = await (worker as HttpWorker).answer(content, job);
  await job.reported();
  const { status, error } = answer;
  const failure = job.cancelled ? "cancelled" : status === 422 ? "rejected" : status === 503 ? "delayed" : "failed";
  const result = error ? undefined : decodeResult(answer);
  const state = status >= 300 ? failure : "confirmed";
  const outcome: Outcome = { state, result, error, checkpoint: job.checkpoint, progress: job.reports };
  return job.replacesWorker ? { ...outcome, replaceWorker: true } : outcome;
}
