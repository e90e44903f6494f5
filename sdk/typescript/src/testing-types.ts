// The public types that the test helpers and their recorder share.

import type { Failure } from "./job.js";
import type { MapOptions } from "./map.js";
import type { TransactionOptions } from "./outbox.js";

export interface Progress {
  percent?: number;
  message?: string;
}

/** How a job ended. */
export interface Outcome {
  state: "succeeded" | "failed" | "rejected" | "delayed" | "cancelled";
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
  /** The dead letter, for the job of a failure task. */
  failure?: Failure;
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
  readonly options: TransactionOptions & MapOptions;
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
