// Answers a client's requests from memory, in place of one flow's intake. It runs no job, and has no timers.

import { createHmac, randomBytes } from "node:crypto";
import { FINAL_STEP_PREFIX } from "./batch.js";
import { PARENT_HEADER } from "./bulk.js";
import { type Content, decodeResult, encode } from "./codec.js";
import type { Request, Response } from "./connection.js";
import { APP_OWNER, appId } from "./flow.js";
import { DEFAULT_TYPE, type Failure } from "./job.js";
import type { JobCounts } from "./listing.js";
import type { Page } from "./map.js";
import type { HttpState, JobStatus } from "./status.js";
import { canonical } from "./turns.js";

type Submission = Content & Pick<Request, "options"> & { id: string; type: string; headers: Headers };
type Headers = Partial<Record<string, string>>;
type CloudEvent = Record<"source" | "id" | "type" | "datacontenttype" | "data_base64", string>;

/** A job, whose runner keeps its status and result current. */
export interface StoredJob extends Submission {
  /** The answer to a look-up. */
  status: Pick<JobStatus, "id" | "phase" | "attempts" | "type" | "key" | "storedAt" | "endedAt"> & {
    state: HttpState;
    sequence: number;
    reason?: string;
    history?: object[];
    progress?: object;
  };
  /** error says why the result of a confirmed job is omitted. */
  result?: Content & { error?: Error };
  /** A job without one gets a name when it fails, which its failure jobs and replacements share. */
  uniqueName?: string;
  deaths?: number;
  /** A client has retried the dead letter, and it has not run since. */
  isRedriven?: boolean;
  /** Is set while a handler has the job. */
  cancelAttempt?: () => void;
  /** A client has cancelled the job, although a handler may still have it. */
  isCancelled?: boolean;
  /** The id of the batch whose member the job is. */
  batch?: string;
  /** The members of the batch, if the job is its final step. */
  members?: () => StoredJob[];
}

interface Batch {
  ids: string[];
  closed: boolean;
  /** The id of the job that has submitted the batch. */
  parent?: string;
}

interface Receipt {
  id: string;
  status: number;
  state?: string;
  new?: boolean;
  problem?: object;
}

const FAILURE_PREFIX = "||failure|";

let sequences = 0;

const json = (value: object, status = 200): Response => ({ ...encode(value), status, retryAfter: 0 });
const problem = (status: number, type: string, detail: string): Response => json({ type, detail }, status);
const decoded = (header?: string): string | undefined => header && decodeURIComponent(header);
const batchId = (name: string): string => (name.includes("|") ? name : `${APP_OWNER}|${name}`);

export const batchIn = (header?: string): string | undefined => header && batchId(decodeURIComponent(header));
const hasStart = ({ headers }: Submission): boolean =>
  "workpulling-delay" in headers || "workpulling-not-before" in headers;

export const failureHeaders = ({ id, reason }: Failure): Headers => ({
  "ce-workpullingfailed": encodeURIComponent(id),
  "ce-workpullingreason": encodeURIComponent(reason.toWellFormed()),
});

function submissionOf(event: CloudEvent): Omit<Submission, "headers"> {
  const body = Buffer.from(event.data_base64, "base64");
  return { id: `${event.source}|${event.id}`, type: event.type, body, contentType: event.datacontenttype };
}

function isRepeat(a: Submission, b: Submission): boolean {
  const sameOptions = ["workpulling-key", "workpulling-priority"].every((name) => a.headers[name] === b.headers[name]);
  return sameOptions && a.type === b.type && a.contentType === b.contentType && a.body.equals(b.body);
}

const ALIAS_OF_STATE: Partial<Record<string, string>> = {
  stored: "unfinished",
  confirmed: "succeeded",
  "dead-lettered": "failed",
};

/** Is undefined unless the job is unique. */
function uniqueNameOf(job: Submission): string | undefined {
  // A key that is the task's name counts as none.
  const { "workpulling-unique": name, "workpulling-key": key = job.type } = job.headers;
  return name && canonical(name === "true" ? [job.type, key, decodeResult(job)] : [job.type, key, name]);
}

const isFailureJob = ({ id }: StoredJob): boolean => id.startsWith(FAILURE_PREFIX);

function markCancelled(job: StoredJob): void {
  job.status = { ...job.status, state: "cancelled", phase: undefined, reason: undefined };
}

/** Reports whether a job outranks another of its name. */
function supersedes(job: StoredJob, other: StoredJob): boolean {
  const isNewer = job.status.sequence > other.status.sequence;
  return !isFailureJob(job) && (isNewer || isFailureJob(other));
}

function withUniqueOptionOf(replaced: StoredJob | undefined, submission: Submission): Submission {
  const option = replaced?.headers["workpulling-unique"];
  return option ? { ...submission, headers: { "workpulling-unique": option, ...submission.headers } } : submission;
}

const priorityOf = ({ options }: Submission): string | undefined =>
  (options as { priority?: string } | undefined)?.priority;
const rankOf = (job: Submission): number => ["low", "normal", "high"].indexOf(priorityOf(job) ?? "normal");

const isHeldFinalStep = ({ members, status }: StoredJob): boolean =>
  members !== undefined && status.phase === "scheduled" && !status.history;

/** Returns the members that keep a final step from starting. */
export function blockersOf(job: StoredJob): StoredJob[] {
  if (!isHeldFinalStep(job)) return [];
  return job.members?.().filter(({ status }) => status.state !== "confirmed") ?? [];
}

/** Counts the members that keep a final step from starting, because its submitter has not sent them. */
export function surplusOf(job: StoredJob): number {
  const listed = job.headers["workpulling-fan-out"]?.split("members=")[1];
  return isHeldFinalStep(job) && listed ? (job.members?.().length ?? 0) - Number(listed) : 0;
}

export const isBlocked = (job: StoredJob): boolean => blockersOf(job).length > 0 || surplusOf(job) > 0;

export function cancel(job: StoredJob): void {
  if (job.cancelAttempt) job.cancelAttempt();
  else if (job.status.state === "stored") job.status = { ...job.status, state: "cancelled", phase: undefined };
}

function retry(job: StoredJob): Response {
  const { status } = job;
  if (status.state === "dead-lettered") {
    job.status = { ...status, state: "stored", phase: "runnable", attempts: 0, reason: undefined, endedAt: undefined };
    job.isRedriven = true;
  } else if (status.state !== "stored") {
    return problem(409, "already-finished", `the job is ${status.state}`);
  } else if (isHeldFinalStep(job) && blockersOf(job).every((member) => member.status.state !== "stored")) {
    status.phase = "runnable";
  }
  return json(job.status);
}

function retryEach(jobs: StoredJob[], state: string): Response {
  if (!["retrying", "failed", "dead-lettered"].includes(state)) {
    return problem(400, "invalid", 'the state must be "retrying" or "failed"');
  }
  const idle = jobs.filter((job) => !job.cancelAttempt);
  idle.forEach(retry);
  return json({ retried: idle.length, forbidden: 0 });
}

function resultOf({ id, status: { state, reason }, result }: StoredJob): Response {
  if (!result) return problem(409, state, [`the job ${id} is ${state}`, reason].filter(Boolean).join(": "));
  return result.error
    ? problem(410, "result-omitted", result.error.message)
    : { ...result, status: 200, retryAfter: 0 };
}

function itemOf({ status, result }: StoredJob): Page["items"][number] {
  const { body, contentType, error } = result ?? {};
  return { ...status, resultBase64: body?.toString("base64"), contentType, error: error?.message };
}

export class MemoryIntake {
  readonly #jobs = new Map<string, StoredJob>();
  readonly #batches = new Map<string, Batch>();
  readonly #idKey = randomBytes(16);

  /** finish is called for a job that a client waits for. It must end the job, or throw. */
  constructor(
    private readonly onStored: (job: StoredJob) => void,
    private readonly finish: (job: StoredJob) => Promise<void>,
  ) {}

  async send(request: Request): Promise<Response> {
    const [path = "", search] = request.path.split("?");
    const [resource, name, action] = path.split("/").map(decodeURIComponent);
    const query = new URLSearchParams(search);
    this.#releaseFinalSteps();
    if (resource === "status") return json({ counts: this.#counts(query) });
    if (resource === "capabilities") return json({ capabilities: ["parent"] });
    if (resource === "counts") return json(this.#counts(query));
    if (resource === "retries") {
      const jobs = this.#matching(query);
      const answer = retryEach(jobs, query.get("state") ?? "");
      for (const job of jobs) this.#supersedeBy(job);
      return answer;
    }
    if (name === undefined) return request.method === "POST" ? this.#submit(request) : this.#list(query);
    if (resource === "batches") return this.#onBatch(batchId(name), action, query);

    const job = this.#jobs.get(name) ?? this.#jobs.get(appId(name));
    if (!job) return problem(404, "not-found", `the job ${name} was not submitted in this capture`);
    if (request.method === "DELETE") {
      const { state } = job.status;
      const wasLeft = this.#cancelWithBatches(job);
      if (!wasLeft && state !== "cancelled") return problem(409, "already-finished", `the job is ${state}`);
    }
    if (action === "retry") {
      const answer = retry(job);
      this.#supersedeBy(job);
      return answer;
    }
    if (query.has("wait") && job.status.state === "stored") await this.finish(job);
    if (action === "result") return resultOf(job);
    return json({ ...job.status, worker: job.cancelAttempt && "test" });
  }

  /** Reports whether a newer job of the same unique name has not ended. */
  isSuperseded(job: StoredJob): boolean {
    return this.#unfinishedNamesakes(job.uniqueName).some((other) => supersedes(other, job));
  }

  /** Returns the new job's id, or undefined if the dead letter is a failure job itself. */
  storeFailureJob(failed: StoredJob, type: string): string | undefined {
    const { id, body, contentType, status } = failed;
    if (isFailureJob(failed)) return undefined;
    failed.deaths = (failed.deaths ?? 0) + 1;
    failed.uniqueName ??= String(status.sequence);
    const headers = {
      ...failureHeaders({ id, reason: status.reason ?? "" }),
      "workpulling-key": status.key && encodeURIComponent(status.key),
    };
    const options = { key: status.key, priority: priorityOf(failed) };
    const failureId = `${FAILURE_PREFIX}${status.sequence}.${failed.deaths}`;
    this.#add({ id: failureId, type, body, contentType, headers, options }, undefined, failed.uniqueName);
    return failureId;
  }

  /** Cancels the dead letters and the failure jobs that could write after a job that waits. */
  #supersedeBy(call: StoredJob): void {
    if (call.uniqueName === undefined || call.status.state !== "stored") return;
    for (const other of this.#jobs.values()) {
      const { state, phase } = other.status;
      const isWaitingFailureJob = isFailureJob(other) && state === "stored" && phase !== "running";
      const couldWrite = isWaitingFailureJob || state === "dead-lettered";
      if (couldWrite && other.uniqueName === call.uniqueName && supersedes(call, other)) markCancelled(other);
    }
  }

  /**
   * Returns whether the job, or a job that descends from it, was left to cancel. A dead letter is cancelled only as
   * such a descendant, or together with one.
   */
  #cancelWithBatches(job: StoredJob, isDescendant = false): boolean {
    let wasLeft = job.status.state === "stored";
    job.isCancelled ||= wasLeft;
    cancel(job);
    for (const [name, { parent, ids }] of this.#batches) {
      if (parent !== job.id) continue;
      for (const child of this.#jobsOf([FINAL_STEP_PREFIX + name, ...ids])) {
        wasLeft = this.#cancelWithBatches(child, true) || wasLeft;
      }
    }
    const endsDeadLetter = isDescendant || wasLeft;
    if (job.status.state !== "dead-lettered" || !endsDeadLetter) return wasLeft;
    markCancelled(job);
    return true;
  }

  /** Hides the digest in the id of a fan-out's member, as a producer does. */
  #withMemberId(submission: Submission): Submission {
    const { id, headers } = submission;
    if (!headers["workpulling-fan-out"]) return submission;
    const hidden = createHmac("sha256", this.#idKey).update(id).digest("hex").slice(0, 24);
    return { ...submission, id: id.replace(/[0-9a-f]{24}-\d+$/, hidden) };
  }

  /** Returns the key that all members of a batch have. */
  #sharedKey(batch: string): string | undefined {
    const [key, ...others] = new Set(this.#jobsOf(this.#createBatch(batch).ids).map((job) => job.status.key));
    return others.length === 0 ? key : undefined;
  }

  #unfinishedNamesakes(name?: string): StoredJob[] {
    if (name === undefined) return [];
    return [...this.#jobs.values()].filter((job) => job.status.state === "stored" && job.uniqueName === name);
  }

  #submit({ headers = {}, body = Buffer.alloc(0), options }: Request): Response {
    const { "idempotency-key": key, "content-type": contentType = "" } = headers;
    if (decoded(headers["workpulling-batch"])?.includes("|")) {
      return problem(400, "invalid", "the name of a batch can have no |");
    }
    if (key === undefined) {
      const events = JSON.parse(body.toString()) as CloudEvent[];
      return json(events.map((event) => this.#store(this.#withMemberId({ ...submissionOf(event), headers, options }))));
    }
    const after = batchIn(headers["workpulling-after"]);
    if (after) this.#createBatch(after).closed = true;
    const given = Buffer.from(key, "latin1").toString();
    const ownId = after ? FINAL_STEP_PREFIX + after : appId(given);
    const type = decoded(headers["workpulling-type"]) ?? DEFAULT_TYPE;
    const receipt = headers["workpulling-replace-job"]
      ? this.#replaceByFullId({
          ...submissionOf(JSON.parse(body.toString()) as CloudEvent),
          id: given,
          headers,
          options,
        })
      : this.#store({ id: ownId, type, contentType, body: Buffer.from(body), headers, options });
    return json(receipt.problem ?? receipt, receipt.status);
  }

  #replaceByFullId(submission: Submission): Receipt {
    const { id, headers } = submission;
    const earlier = this.#jobs.get(id);
    if (earlier?.status.state === "confirmed") return { id, status: 409, problem: { type: "already-finished" } };
    const after = earlier?.headers["workpulling-after"];
    const ofStep = after
      ? { "workpulling-after": after, "workpulling-fan-out": earlier.headers["workpulling-fan-out"] }
      : {};
    return this.#store({ ...submission, headers: { ...headers, ...ofStep } });
  }

  /** Gives a unique job that waits the arguments of a later call. */
  #merge(call: Submission, waiting: StoredJob): Receipt {
    const { id, status } = waiting;
    const priority = priorityOf(waiting);
    const submission = rankOf(waiting) > rankOf(call) ? { ...call, options: { ...call.options, priority } } : call;
    if (status.history) {
      cancel(waiting); // its replacement starts without its attempts and checkpoint
      this.#add({ ...submission, id });
    } else {
      const phase = hasStart(submission) ? status.phase : "runnable";
      const key = decoded(submission.headers["workpulling-key"]);
      Object.assign(waiting, submission, { id, status: { ...status, phase, key } });
    }
    return { id, status: 200, new: false, state: "stored" };
  }

  #store(submission: Submission): Receipt {
    const { id, headers } = submission;
    const namesakes = this.#unfinishedNamesakes(uniqueNameOf(submission));
    const waiting = namesakes.find((job) => job.status.phase !== "running" && !isFailureJob(job));
    if (waiting) return this.#merge(submission, waiting);
    const earlier = this.#jobs.get(id);
    const batch = batchIn(headers["workpulling-batch"]);
    const isMember = batch !== undefined && earlier?.batch === batch;
    if (isMember && headers["workpulling-fan-out"]) return { id, status: 200, new: false, state: earlier.status.state };
    const parent = decoded(headers[PARENT_HEADER]);
    const ofParent = batch ?? batchIn(headers["workpulling-after"]);
    if (parent && ofParent) {
      const detail = `the job ${parent} was cancelled`;
      if (this.#jobs.get(parent)?.isCancelled) return { id, status: 409, problem: { type: "batch-cancelled", detail } };
      this.#createBatch(ofParent).parent = parent;
    }
    if (batch && !isMember && this.#jobs.has(FINAL_STEP_PREFIX + batch)) {
      const detail = `the batch ${batch} already has its final step`;
      return { id, status: 409, problem: { type: "batch-sealed", detail } };
    }
    const isNew = !earlier || this.#replaces(submission, earlier);
    const isUnfinished = earlier?.status.state === "stored" || earlier?.status.state === "dead-lettered";
    const namesake = isUnfinished ? earlier : undefined;
    if (isNew) {
      if (earlier) cancel(earlier);
    } else if (!isRepeat(submission, earlier)) {
      const fate = earlier.status.state === "confirmed" ? "has succeeded" : "is known";
      const detail = `the job of this id ${fate} with other content or options; use a new id`;
      return { id, status: 422, problem: { type: "id-reused", detail } };
    }
    const job = isNew
      ? this.#add(withUniqueOptionOf(namesake, submission), earlier?.batch, namesake?.uniqueName)
      : earlier;
    if (batch && job.batch === undefined) {
      job.batch = batch;
      const joined = this.#createBatch(batch);
      joined.ids.push(id);
      joined.closed = false;
    }
    return { id, status: 200, new: isNew, state: job.status.state };
  }

  #replaces(submission: Submission, earlier: StoredJob): boolean {
    const { state, phase } = earlier.status;
    if (!submission.headers["workpulling-replace"] || state === "confirmed" || phase === "running") return false;
    return state !== "stored" || hasStart(submission) || hasStart(earlier) || !isRepeat(submission, earlier);
  }

  #add(submission: Submission, batch?: string, sharedName?: string): StoredJob {
    const { id, headers } = submission;
    const type = submission.type === DEFAULT_TYPE ? undefined : submission.type;
    const after = batchIn(headers["workpulling-after"]);
    const key = decoded(headers["workpulling-key"]) ?? (after && this.#sharedKey(after));
    const phase = after || hasStart(submission) ? "scheduled" : "runnable";
    const status = {
      id,
      type,
      key,
      state: "stored",
      phase,
      attempts: 0,
      sequence: ++sequences,
      storedAt: new Date(),
    } as const;
    const job: StoredJob = { ...submission, status, batch, uniqueName: uniqueNameOf(submission) ?? sharedName };
    if (after) job.members = () => this.#jobsOf(this.#createBatch(after).ids);
    this.#jobs.delete(id); // a replacement is listed last
    this.#jobs.set(id, job);
    this.#supersedeBy(job);
    this.onStored(job);
    return job;
  }

  #createBatch(name: string): Batch {
    return this.#batches.getOrInsert(name, { ids: [], closed: false });
  }

  #jobsOf(ids: string[]): StoredJob[] {
    return ids.flatMap((id) => this.#jobs.get(id) ?? []);
  }

  #releaseFinalSteps(): void {
    for (const name of this.#batches.keys()) {
      const job = this.#jobs.get(FINAL_STEP_PREFIX + name);
      if (job && isHeldFinalStep(job) && !isBlocked(job)) job.status.phase = "runnable";
    }
  }

  #onBatch(name: string, action: string | undefined, query: URLSearchParams): Response {
    const batch = query.has("create") ? this.#createBatch(name) : this.#batches.get(name);
    if (!batch) return problem(404, "not-found", `the batch ${name} has no job in this capture`);
    const { ids } = batch;
    const after = Number(query.get("after"));
    const end = after + Number(query.get("limit") ?? Infinity);
    const jobs = this.#jobsOf(ids.slice(after, end));
    if (action === "results") {
      return json({ items: jobs.map(itemOf), next: end < ids.length ? end : undefined, total: ids.length });
    }
    if (action === "cancel") {
      for (const job of [...this.#jobsOf([FINAL_STEP_PREFIX + name]), ...jobs]) this.#cancelWithBatches(job);
    }
    if (action === "close") batch.closed = true;
    const count = (state: HttpState): number => jobs.filter((job) => job.status.state === state).length;
    const counts = {
      stored: count("stored"),
      confirmed: count("confirmed"),
      deadLettered: count("dead-lettered"),
      dropped: count("dropped"),
      cancelled: count("cancelled"),
    };
    // No id is ever forgotten, so a repeated map always resumes.
    return json({ id: name, state: batch.closed ? "closed" : "open", total: ids.length, counts, resumable: true });
  }

  #counts(query: URLSearchParams): JobCounts {
    const counts = { scheduled: 0, blocked: 0, runnable: 0, running: 0, deadLetters: 0 };
    for (const { status } of this.#matching(query)) {
      if (status.phase) counts[status.phase]++;
      if (status.state === "dead-lettered") counts.deadLetters++;
    }
    return counts;
  }

  #list(query: URLSearchParams): Response {
    return json({ items: this.#matching(query).map((job) => job.status) });
  }

  #matching(query: URLSearchParams): StoredJob[] {
    const matches = (name: string, ...values: unknown[]): boolean =>
      !query.has(name) || values.includes(query.get(name));
    const since = new Date(query.get("since") ?? 0);
    return [...this.#jobs.values()].filter(({ type, status: { state, phase, attempts, key, storedAt, endedAt } }) => {
      const recent = [storedAt, endedAt].some((time) => time && time >= since);
      const isRetrying = state === "stored" && attempts > 0;
      const hasState = matches("state", state, phase, ALIAS_OF_STATE[state], isRetrying && "retrying");
      return recent && hasState && matches("type", type) && matches("key", key);
    });
  }
}
