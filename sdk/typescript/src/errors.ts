// The errors that end a job in a worker, and the errors of a client.

import { inspect } from "node:util";

// instanceof would miss an error from another copy of the SDK, such as that of a shared library.
const STATUS = Symbol.for("workpulling.status");

/** Returns the status of the response to a job that has ended with the error. */
export const responseStatusOf = (error: Error): number => (STATUS in error ? Number(error[STATUS]) : 500);
export const isDelay = (error: Error): error is Delay => responseStatusOf(error) === 503;

export const MAX_DELAY_SECONDS = 3650 * 86400;

/**
 * Returns the Reject or Delay that an error is or has as its cause. An AggregateError needs one in each of its errors.
 *
 * Of several, a Reject takes precedence, and then the longest Delay.
 */
export function decisionIn(error: unknown, outer: readonly Error[] = []): Error | undefined {
  if (!isError(error) || outer.includes(error)) return undefined; // causes can form a cycle
  if (responseStatusOf(error) !== 500) return error;
  const inner: unknown[] = error instanceof AggregateError ? error.errors : [error.cause];
  const decisions = inner.flatMap((each) => decisionIn(each, [...outer, error]) ?? []);
  if (decisions.length < inner.length) return undefined;
  return decisions.find((decision) => !isDelay(decision)) ?? decisions.filter(isDelay).toSorted(longestFirst)[0];
}

const longestFirst = (a: Delay, b: Delay): number => b.seconds - a.seconds;

// Each class states its name, because a minifier changes the name of a class.

/** Throw it for a job that can never succeed. The job becomes a dead letter at once. */
export class Reject extends Error {
  override name = "Reject";
  readonly [STATUS] = 422;
}

/** Throw it to run the job again later, without using an attempt. More than 3650 days throw RangeError. */
export class Delay extends Error {
  override name = "Delay";
  readonly [STATUS] = 503;
  readonly seconds: number;

  constructor(seconds = 1, reason = "") {
    if (seconds > MAX_DELAY_SECONDS) throw new RangeError(`a Delay is at most 3650 days, and not ${seconds} seconds`);
    // Any other value would make Retry-After invalid, and the delay a failure.
    const whole = Math.ceil(Math.max(seconds || 1, 1));
    super(reason || `${whole} s`);
    this.seconds = whole;
  }
}

/** Its message is ASCII and quotes no payload, so the flow's status and logs may show it. */
export class PublicDelay extends Delay {}

/** The worker lacks the job's task. */
export class UnknownTask extends PublicDelay {}

/** The job was cancelled, or this attempt no longer holds it. Let it pass, because returning confirms the job. */
export class Cancelled extends Error {
  override name = "Cancelled";
}

/** An error of a client. */
export class WorkpullingError extends Error {
  override name = "WorkpullingError";
  /** The last part of the type of the intake's answer, if there was one. */
  readonly problem: string | undefined;
  readonly jobId: string | undefined;

  constructor(message: string, details: { problem?: string; jobId?: string } = {}) {
    super(message);
    this.problem = details.problem;
    this.jobId = details.jobId;
  }
}

/** The job is a dead letter, or was dropped as one. */
export class JobFailed extends WorkpullingError {
  override name = "JobFailed";
}

/** The job was cancelled. */
export class JobCancelled extends WorkpullingError {
  override name = "JobCancelled";
}

/** The timeout has passed, and the job still waits or runs. */
export class NotFinished extends WorkpullingError {
  override name = "NotFinished";
}

/**
 * The flow keeps no results, or this one has expired, was erased, was too large or could not be written.
 *
 * If JSON could not hold the result, problem is "result-omitted". The message then has the type and the place, but no
 * values.
 */
export class ResultUnavailable extends WorkpullingError {
  override name = "ResultUnavailable";
}

/**
 * Nothing was stored, because the id is that of another job.
 *
 * That job has another payload, was cancelled or has failed, or has started and can no longer be replaced.
 */
export class IdReused extends WorkpullingError {
  override name = "IdReused";
}

/** The job or an option breaks a rule, so a repeat cannot help. */
export class InvalidRequest extends WorkpullingError {
  override name = "InvalidRequest";
}

/** The flow or the job is not known. */
export class NotFound extends WorkpullingError {
  override name = "NotFound";
}

/** The token is not accepted, or its account lacks a right. */
export class AccessDenied extends WorkpullingError {
  override name = "AccessDenied";
}

/** The flow did not answer or took no jobs for too long. A submitted job may be stored. */
export class Unavailable extends WorkpullingError {
  override name = "Unavailable";
  /** The name of the batch that a task's batch has left incomplete. Its option resume takes it. */
  batch?: string;
}

/** The client cannot tell where the flow is, or cannot read its token or CA. */
export class ConfigurationError extends WorkpullingError {
  override name = "ConfigurationError";
}

/** A callback is not signed with the secret, or is too old. */
export class InvalidSignature extends WorkpullingError {
  override name = "InvalidSignature";
}

const byProblem = new Map([
  ["dead-lettered", JobFailed],
  ["cancelled", JobCancelled],
  ["batch-cancelled", JobCancelled],
  ["not-finished", NotFinished],
  ["results-off", ResultUnavailable],
]);
const byStatus = new Map([
  [401, AccessDenied],
  [403, AccessDenied],
  [404, NotFound],
  [410, ResultUnavailable],
  [422, IdReused],
]);
export const retriedStatuses = new Set([408, 429, 500, 502, 503, 504]);
// The SDK sends only names that a producer of its own release knows.
const UNKNOWN_NAME = /option workpulling-\S+ is unknown|parameter "\S+" is not one of|Unique must be true or false$/;

/** Returns the error for an answer. problem is its JSON, which a proxy's answer may lack. */
export function errorOf(status: number, problem: unknown, jobId?: string): WorkpullingError {
  const { type, title, detail } = Object(problem) as Record<string, unknown>;
  const name = typeof type === "string" ? type.slice(type.lastIndexOf("/") + 1) : "";
  const [head = "", tail = ""] = [title, detail].map((part) => (typeof part === "string" ? part : ""));
  let text = tail.toLowerCase().includes(head.toLowerCase()) ? tail : [head, tail].filter(Boolean).join(": ");
  if (status === 400 && UNKNOWN_NAME.test(tail)) {
    text = `the producer is older than this SDK, so upgrade the flow: ${text}`;
  }
  const kind =
    byProblem.get(name) ?? byStatus.get(status) ?? (retriedStatuses.has(status) ? Unavailable : InvalidRequest);
  return new kind(text || `the server answered ${status}`, { problem: name || undefined, jobId });
}

/** Returns a thrown value as an Error. JavaScript can throw anything, even undefined. */
export function asError(thrown: unknown): Error {
  return isError(thrown) ? thrown : new Error(typeof thrown === "string" ? thrown : inspect(thrown));
}

/** Error.isError covers another realm, such as a Jest test. instanceof covers proxies and errors made without super. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || Error.isError(value);
}
