// Tests workers, and code that submits jobs, without a server.

import { type App, type Task, TASK, type TaskParts } from "./app.js";
import type { SubmitOptions } from "./client.js";
import { encode } from "./codec.js";
import { DEFAULT_TYPE } from "./job.js";
import type { MapOptions } from "./map.js";
import { checkOptions } from "./options.js";
import { openRecorders, RecordedAttempt, Recorder, type Runner } from "./recorder.js";
import type { Worker } from "./worker.js";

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

export interface CapturedOutcome extends Outcome {
  /** The captured jobs that this attempt has submitted. It is not enumerable, so comparisons of outcomes skip it. */
  submitted: readonly CapturedJob[];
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

/** A job that was recorded instead of sent. */
export interface CapturedJob {
  readonly id: string;
  readonly flow: string;
  /** The name of the job's task. */
  readonly type: string;
  /** The value as it was sent, before a schema restores it. */
  readonly payload: unknown;
  /** The options as the caller gave them. */
  readonly options: SubmitOptions & MapOptions;
  /** How the last attempt ended. */
  readonly outcome: CapturedOutcome | undefined;
  /** Runs one more attempt, with the last checkpoint. The task's error is in the outcome, and is not thrown. */
  run(): Promise<CapturedOutcome>;
}

export interface CaptureOptions {
  /** Runs each job inside its submit. The jobs that a job submits run after it has ended. */
  eager?: boolean;
  /** Capture.run and an eager submit throw the error of a failed or rejected job. The default is true. */
  throwErrors?: boolean;
}

/** The jobs of a test. */
export interface Capture extends Disposable {
  /** The jobs in the order of their submission. A repeat adds none. */
  readonly submitted: readonly CapturedJob[];
  /** Runs each waiting job of the apps once, in order, and also those that they submit. It ignores delays. */
  run(): Promise<CapturedOutcome[]>;
  /** Lets clients reach their flows again. */
  close(): void;
}

/** Records what any client of this process submits, until it is closed. Only the jobs of the apps' flows can run. */
export function capture(apps: App | readonly App[] = [], options: CaptureOptions = {}): Capture {
  checkOptions("capture", options, ["eager", "throwErrors"]);
  const workers = new Map<string, Runner>();
  for (const app of new Set([apps].flat())) {
    if (!("answer" in Object(app) && app.flow)) throw new TypeError("pass an App or an array of Apps to capture");
    if (workers.has(app.flow)) throw new TypeError(`two Apps have the flow ${app.flow}; pass only one to capture`);
    workers.set(app.flow, app as App & Runner);
  }
  const recorder = new Recorder(workers, options);
  openRecorders.push(recorder);
  const close = (): void => {
    if (openRecorders.includes(recorder)) openRecorders.splice(openRecorders.indexOf(recorder), 1);
  };
  return { submitted: recorder.submitted, run: () => recorder.run(recorder.submitted), close, [Symbol.dispose]: close };
}

/**
 * Passes one job through the worker's startup, checks, handler and encoding. Concurrent calls can share a batched call.
 *
 * What the job submits is captured. Outside a capture, a client that was given an address keeps using it.
 */
export async function runJob<Input = unknown>(
  target: Worker | Task<Input>,
  payload: NoInfer<Input>,
  options: RunOptions = {},
): Promise<CapturedOutcome> {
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
  const runner = worker as Runner;
  const appFlow = "flow" in worker ? String(worker.flow) : undefined;
  const recorder =
    openRecorders.at(-1) ?? new Recorder(new Map(appFlow ? [[appFlow, runner]] : []), { keepAddresses: true });
  const attempt = new RecordedAttempt(recorder, content, {
    ...options,
    id: options.id ?? "test",
    type: task?.type ?? options.type ?? DEFAULT_TYPE,
    flow: options.flow ?? appFlow ?? "test",
  });
  await attempt.record(() => runner.start());
  const [outcome] = await attempt.run(runner);
  await recorder.runEagerly(attempt.submitted);
  return outcome;
}
