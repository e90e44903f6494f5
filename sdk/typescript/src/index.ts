// Workers and clients for Workpulling. docs/guides/typescript.md in its repository is the manual.

export { App, type AppOptions, type Task, type TaskOptions } from "./app.js";
export type { BatchCounts, BatchHandle, BatchOptions, PreparedJob } from "./batch.js";
export { batchedWorker, type BatchedOptions } from "./batched.js";
export { verifyCallback } from "./callback.js";
export { type CancelOptions, Client, type ClientOptions, type JobHandle } from "./client.js";
export type { StandardSchema } from "./codec.js";
export { currentJob } from "./context.js";
export {
  AccessDenied,
  Cancelled,
  ConfigurationError,
  Delay,
  IdReused,
  InvalidRequest,
  InvalidSignature,
  JobCancelled,
  JobFailed,
  NotFinished,
  NotFound,
  Reject,
  ResultUnavailable,
  Unavailable,
  WorkpullingError,
} from "./errors.js";
export type { CallOptions, JobOptions, SubmitOptions, WaitOptions } from "./flow.js";
export type { Failure, Job } from "./job.js";
export type { JobCounts, JobFilter, RetryFilter } from "./listing.js";
export type { MapOptions, Results } from "./map.js";
export type { Transaction } from "./outbox.js";
export type { JobStatus } from "./status.js";
export { worker, type Worker, type WorkerOptions } from "./worker.js";
