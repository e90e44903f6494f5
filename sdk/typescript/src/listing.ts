// Counts, lists and retries the jobs of a flow.

import { inspect } from "node:util";
import { AccessDenied, Unavailable } from "./errors.js";
import { type CallOptions, type Flow, jsonOf } from "./flow.js";
import { PAGE_JOBS } from "./map.js";
import { type HttpState, type JobStatus, statusOf } from "./status.js";

// A larger number is a Unix time, which as an age would select every job.
const MAX_AGE_SECONDS = 1_000_000_000;

/** The unfinished jobs of a flow or a task by phase, and its dead letters. */
export interface JobCounts {
  scheduled: number;
  blocked: number;
  runnable: number;
  running: number;
  deadLetters: number;
}

/** Selects the jobs that match all members. */
export interface JobFilter extends CallOptions {
  /** A phase also selects the retrying jobs that are in it, and "retrying" those that are running again. */
  state?: JobStatus["state"] | HttpState | "unfinished";
  type?: string;
  key?: string;
  /** Selects the jobs that were stored or have ended since this time, or in the last so many seconds. */
  since?: Date | number;
}

/** Selects the jobs that retryJobs tries again. */
export interface RetryFilter extends JobFilter {
  state: "retrying" | "failed" | "dead-lettered";
}

interface RetriedPage {
  retried: number;
  forbidden: number;
  next?: number;
}

export async function countJobs(flow: Flow, type?: string, signal?: AbortSignal): Promise<JobCounts> {
  if (type !== undefined) {
    const path = `counts?type=${encodeURIComponent(type)}`;
    return (await browse(flow, path, signal)) as JobCounts;
  }
  const { counts, state } = (await browse(flow, "status", signal)) as { counts?: JobCounts; state: string };
  if (!counts) throw new Unavailable(`flow ${flow.name} has no counts in the state ${state}; try again later`);
  return counts;
}

export async function* listJobs(flow: Flow, filter: JobFilter): AsyncGenerator<JobStatus, void> {
  const query = queryOf(filter);
  query.set("limit", String(PAGE_JOBS));
  // An empty page can have a successor.
  for (let after: number | undefined = 0; after !== undefined;) {
    query.set("after", String(after));
    const page = (await browse(flow, `jobs?${query.toString()}`, filter.signal)) as { items: unknown[]; next?: number };
    yield* page.items.map(statusOf);
    after = page.next;
  }
}

export async function retryJobs(flow: Flow, filter: RetryFilter): Promise<number> {
  const query = queryOf(filter);
  let retried = 0;
  let forbidden = 0;
  for (let after: number | undefined = 0; after !== undefined;) {
    query.set("after", String(after));
    const page = (await browse(flow, `retries?${query.toString()}`, filter.signal, "POST")) as RetriedPage;
    retried += page.retried;
    forbidden += page.forbidden;
    after = page.next;
  }
  if (forbidden > 0) {
    const done = `retried ${retried} of the jobs, but not ${forbidden} from schedules or other accounts`;
    const advice = "which need the verb update; an admin can use `workpulling jobs retry`";
    throw new AccessDenied(`${done}, ${advice}`, { problem: "forbidden" });
  }
  return retried;
}

function queryOf({ state, type, key, since }: JobFilter): URLSearchParams {
  if (typeof (type ?? "") !== "string") throw new TypeError(`type must be a task's name, and not a ${typeof type}`);
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries<string | null | undefined>({
    state,
    type,
    key,
    since: startOf(since)?.toISOString(),
  })) {
    if (value !== undefined && value !== null) query.set(name, value);
  }
  return query;
}

function startOf(since: unknown): Date | undefined {
  if (since === undefined || since === null) return undefined;
  if (since instanceof Date) return since;
  const isAge = typeof since === "number" && since >= 0 && since <= MAX_AGE_SECONDS;
  if (isAge) return new Date(Date.now() - 1000 * since);
  throw new TypeError(`since must be a Date, or how many seconds ago, and not ${inspect(since)}`);
}

async function browse(flow: Flow, path: string, signal?: AbortSignal, method = "GET"): Promise<unknown> {
  try {
    return jsonOf(await flow.send({ method, path }, { signal }));
  } catch (error) {
    if (error instanceof AccessDenied && error.problem === "forbidden") {
      const advice = `run \`workpulling connect ${flow.name}\` for this app, or set jobsMaySubmit in its pool`;
      throw new AccessDenied(`${error.message}; ${advice}`, error);
    }
    throw error;
  }
}
