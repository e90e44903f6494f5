// Tests workers, and code that submits jobs, without a server.

import { type App, type Task, TASK, type TaskParts } from "./app.js";
import { encode } from "./codec.js";
import { DEFAULT_TYPE } from "./job.js";
import { checkOptions } from "./options.js";
import { openRecorders, RecordedAttempt, Recorder, type Runner } from "./recorder.js";
import type { CapturedJob, CapturedOutcome, CaptureOptions, RunOptions } from "./testing-types.js";
import type { Worker } from "./worker.js";

export type { CapturedJob, CapturedOutcome, CaptureOptions, Outcome, Progress, RunOptions } from "./testing-types.js";

/** The jobs of a test. */
export interface Capture extends Disposable {
  /** The jobs in the order of their submission. A repeat adds none. */
  readonly submitted: readonly CapturedJob[];
  /**
   * Runs each waiting job of the apps once, in order, and also those that they submit. It ignores delays.
   *
   * A final step runs only if every member of its batch has succeeded. Its own run forces it.
   */
  run(): Promise<CapturedOutcome[]>;
  /** Lets clients reach their flows again. */
  close(): void;
}

/** Records what any client of this process submits, until it is closed. Only the jobs of the apps' flows can run. */
export function capture(apps: App | readonly App[] = [], options: CaptureOptions = {}): Capture {
  checkOptions("capture", options, ["eager", "throwErrors"]);
  const workers = new Map<string, Runner>();
  for (const app of new Set([apps].flat())) {
    if (!("answer" in (Object(app) as object) && app.flow))
      throw new TypeError("pass an App or an array of Apps to capture");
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
    "failure",
  ]);
  const task = (target as { [TASK]?: TaskParts })[TASK];
  const worker = task?.app ?? target;
  if (!("answer" in worker)) throw new TypeError("pass an App, a task, or what worker or batchedWorker has returned");
  const content = task ? await task.encode(payload) : encode(payload);
  const runner = worker as Worker & Runner;
  const appFlow = "flow" in worker ? String(worker.flow) : undefined;
  const recorder =
    openRecorders.at(-1) ?? new Recorder(new Map(appFlow ? [[appFlow, runner]] : []), { keepAddresses: true });
  const attempt = new RecordedAttempt(recorder, content, {
    ...options,
    id: options.id ?? "test",
    type: task?.type ?? options.type ?? DEFAULT_TYPE,
    flow: options.flow ?? appFlow ?? "test",
  });
  await attempt.record(() => runner.prepare());
  const [outcome] = await attempt.run(runner);
  await recorder.runEagerly(attempt.submitted);
  return outcome;
}
