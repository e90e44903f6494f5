// The status of a job, as a look-up or a list gives it.

type Phase = "scheduled" | "blocked" | "runnable" | "running";
export type HttpState = "stored" | "confirmed" | "cancelled" | "dead-lettered" | "dropped";

/** A job as its flow sees it. */
export interface JobStatus {
  id: string;
  /** The word that also selects the job in a filter. */
  state: Phase | "retrying" | "succeeded" | "failed" | "cancelled" | "dropped";
  /** The job has succeeded or failed, or was cancelled or dropped. */
  finished: boolean;
  phase: Phase | undefined;
  /** The attempts that have failed. */
  attempts: number;
  reason: string | undefined;
  percent: number | undefined;
  message: string | undefined;
  type?: string;
  key?: string;
  worker?: string;
  storedAt?: Date;
  startedAt?: Date;
  endedAt?: Date;
  /** The seconds that the last attempt of a finished job took. */
  duration?: number;
  /** The intake's whole answer. */
  details: Record<string, unknown>;
}

interface JobJson extends Pick<JobStatus, "id" | "phase" | "attempts" | "reason" | "type" | "key" | "worker"> {
  state: HttpState;
  progress?: { percent?: number; message?: string };
  lastFailure?: { reason?: string };
  storedAt?: string;
  startedAt?: string;
  endedAt?: string;
  durationSeconds?: number;
}

const dateOf = (text?: string): Date | undefined => (text ? new Date(text) : undefined);

function stateOf({ state, phase = "runnable", attempts, lastFailure }: JobJson): JobStatus["state"] {
  if (state === "confirmed") return "succeeded";
  if (state === "dead-lettered") return "failed";
  if (state !== "stored") return state;
  const hasFailed = attempts > 0 || lastFailure?.reason !== undefined;
  return hasFailed && phase !== "running" ? "retrying" : phase;
}

export function statusOf(answer: unknown): JobStatus {
  const job = answer as JobJson;
  return {
    id: job.id,
    state: stateOf(job),
    finished: job.state !== "stored",
    phase: job.phase,
    attempts: job.attempts,
    reason: job.reason ?? job.lastFailure?.reason,
    percent: job.progress?.percent,
    message: job.progress?.message,
    type: job.type,
    key: job.key,
    worker: job.worker,
    storedAt: dateOf(job.storedAt),
    startedAt: dateOf(job.startedAt),
    endedAt: dateOf(job.endedAt),
    duration: job.durationSeconds,
    details: answer as JobStatus["details"],
  };
}

/** Reports whether a submission has only repeated a job that will not run. */
export function repeatsFailedJob(receipt: { new?: boolean; state?: string }): boolean {
  return !receipt.new && ["cancelled", "dead-lettered", "dropped"].includes(receipt.state ?? "");
}

export const describeEndedJob = (id: string, state?: string): string =>
  `job ${JSON.stringify(id)} does not run, because its id is that of a ${state ?? "finished"} job; ` +
  "to run it, pass replace: true";
