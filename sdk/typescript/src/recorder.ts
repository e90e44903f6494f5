// Records what clients submit in a test, and runs those jobs in the caller's async context.

import { AsyncLocalStorage } from "node:async_hooks";
import { FINAL_STEP_PREFIX } from "./batch.js";
import { type Content, decodeResult, toJson } from "./codec.js";
import { type Request, type Response, type StandIn, standInFinders } from "./connection.js";
import { inStartup } from "./context.js";
import { ConfigurationError, NotFinished, UnknownTask } from "./errors.js";
import { summaryOf } from "./failure.js";
import { Attempt, type Job } from "./job.js";
import {
  batchIn,
  blockersOf,
  cancel,
  failureHeaders,
  isBlocked,
  MemoryIntake,
  type StoredJob,
  surplusOf,
} from "./memory-intake.js";
import { perValue } from "./per-value.js";
import { APPLIED, type Declaration, OPTIONS } from "./task-table.js";
import type { CapturedJob, CaptureOptions, CapturedOutcome, Progress, RunOptions } from "./testing-types.js";
import { canonical, Turn, Turns } from "./turns.js";
import { memberOf } from "./values.js";
import type { HttpWorker } from "./worker.js";

/** What every App and worker has, although its public type hides it. */
export type Runner = Pick<HttpWorker, "prepare" | "answer" | "announcer">;

const MAX_CHAIN = 1000;
const DELIVERED_HEADERS = [
  "traceparent",
  "tracestate",
  "workpulling-priority",
  "ce-workpullingfailed",
  "ce-workpullingreason",
];

// A captured job is not retried by itself, so one failure makes it a dead letter.
const STATES = {
  succeeded: "confirmed",
  cancelled: "cancelled",
  delayed: "stored",
  failed: "dead-lettered",
  rejected: "dead-lettered",
} as const;

/** The captures that are open. The last one receives all requests of the process. */
export const openRecorders: Recorder[] = [];
// It outlives an attempt, so that a submission that the handler has not awaited reaches no real flow either.
const attempts = new AsyncLocalStorage<RecordedAttempt>();

standInFinders.push((hasAddress) => {
  const recorder = openRecorders.at(-1) ?? attempts.getStore()?.recorder;
  return hasAddress && recorder?.options.keepAddresses ? undefined : recorder;
});

function runningAttempt(): RecordedAttempt | undefined {
  const attempt = attempts.getStore();
  return attempt?.answered ? undefined : attempt;
}

const hasFailed = ({ state, error }: CapturedOutcome): boolean =>
  STATES[state] === "dead-lettered" || error instanceof UnknownTask;

const declarationIn = (worker: Runner, type: string): Declaration =>
  worker.announcer.table().tasks.find(({ name }) => name === type) ?? {};

/** Records its reports instead of sending them. */
export class RecordedAttempt extends Attempt {
  readonly reports: Progress[] = [];
  readonly submitted: RecordedJob[] = [];
  /** The attempt whose handler waits for this one. */
  readonly caller = runningAttempt();
  /** The length of the chain of jobs that has led to this attempt. */
  depth = 1;
  answered = false;
  protected override reportIntervalMs = 0;
  #turn?: Turn;

  constructor(
    readonly recorder: Recorder,
    private readonly content: Content,
    options: RunOptions & Record<"id" | "type" | "flow", string>,
    headers: Job["headers"] = {},
  ) {
    super({
      ...headers,
      ...(options.failure && failureHeaders(options.failure)),
      [APPLIED]: OPTIONS.join(),
      "content-type": content.contentType,
      "ce-workpullingmessageid": encodeURIComponent(options.id),
      "ce-workpullingattempt": String(options.attempt ?? 1),
      "ce-type": encodeURIComponent(options.type),
      "x-workpulling-flow": options.flow,
      "workpulling-key": encodeURIComponent(options.key ?? ""),
    });
    if (options.checkpoint !== undefined) this.checkpoint = JSON.parse(toJson(options.checkpoint));
    this.lastAttempt = options.lastAttempt ?? false;
    this.cancelled = options.cancelled ?? false;
    this.draining = options.draining ?? false;
  }

  /** Records what work submits as this attempt's. */
  record<T>(work: () => T): T {
    return attempts.run(this, work);
  }

  /** Returns the job's turn under its limits, or throws if that would never come. */
  turnAt(worker: Runner, uniqueName?: string): Turn {
    const { concurrency, per } = declarationIn(worker, this.type);
    const value = per === undefined ? null : perValue(this.content.body, per);
    const limits = new Map<string, number>();
    if (concurrency) limits.set(canonical([this.flow, this.type, value]), concurrency);
    if (uniqueName) limits.set(canonical([this.flow, uniqueName]), 1);
    this.#turn = new Turn(limits);

    const callers: Turn[] = [];
    for (let caller = this.caller; caller; caller = caller.caller) {
      if (caller.#turn && !caller.answered) callers.push(caller.#turn);
    }
    if (!this.#turn.isHeldBy(callers)) return this.#turn;
    const message = `the job ${this.id} cannot start before the job that waits for it ends; remove that wait`;
    throw new NotFinished(message, { problem: "not-finished", jobId: this.id });
  }

  async run(worker: Runner, turn = this.turnAt(worker)): Promise<[CapturedOutcome, Content]> {
    const answer = await this.recorder.turns.take(turn, () => this.record(() => worker.answer(this.content, this)));
    await this.reported();
    this.answered = true;
    const { status, error } = answer;
    const failure = this.cancelled ? "cancelled" : status === 422 ? "rejected" : status === 503 ? "delayed" : "failed";
    const result = error ? undefined : decodeResult(answer);
    const state = status >= 300 ? failure : "succeeded";
    const { checkpoint, reports: progress, submitted } = this;
    const outcome: CapturedOutcome = { state, result, error, checkpoint, progress, submitted };
    if (this.replacesWorker) outcome.replaceWorker = true;
    // Existing tests compare whole outcomes.
    return [Object.defineProperty(outcome, "submitted", { enumerable: false }), answer];
  }

  protected override send(_: string, route: string, body = ""): Promise<Buffer | undefined> {
    if (route === "progress") {
      const { percent, message } = JSON.parse(body) as Progress;
      this.reports.push({ percent, message });
    }
    return Promise.resolve(Buffer.alloc(0));
  }
}

class RecordedJob implements CapturedJob {
  readonly id: string;
  readonly type: string;
  // Inspection and comparisons see only own properties, so these are no getters.
  payload: unknown;
  options: CapturedJob["options"] = {};
  outcome: CapturedOutcome | undefined;

  readonly #recorder: Recorder;
  readonly #stored: StoredJob;
  #depth = (runningAttempt()?.depth ?? 0) + 1;
  #nextAttempt = 1;
  #attempt?: RecordedAttempt;
  #running?: Promise<CapturedOutcome>;
  #failureJob?: RecordedJob;

  constructor(
    recorder: Recorder,
    readonly flow: string,
    stored: StoredJob,
  ) {
    this.id = stored.id;
    this.type = stored.type;
    this.#recorder = recorder;
    this.#stored = stored;
    this.readArguments();
  }

  /** A later call can change those of a unique job. */
  readArguments(): void {
    const { options = {} } = this.#stored;
    this.payload = decodeResult(this.#stored);
    this.options = Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
  }

  /** Has the job that the last attempt has caused by failing, if there is one. */
  get failureJobs(): RecordedJob[] {
    return this.#failureJob ? [this.#failureJob] : [];
  }

  get runnable(): boolean {
    const waits = this.#stored.status.state === "stored" && !this.#running;
    return waits && !isBlocked(this.#stored) && this.#recorder.workers.has(this.flow);
  }

  get children(): RecordedJob[] {
    return this.#running ? [] : (this.#attempt?.submitted ?? []);
  }

  async run(): Promise<CapturedOutcome> {
    const outcome = await this.attempt();
    await this.#recorder.runEagerly([...this.failureJobs, ...this.children, ...this.unstartedFinalStep], false);
    return outcome;
  }

  get unstartedFinalStep(): RecordedJob[] {
    const { batch } = this.#stored;
    if (batch === undefined) return [];
    return this.#recorder.find(this.flow, [FINAL_STEP_PREFIX + batch]).filter((job) => !job.outcome);
  }

  /** Runs the job for a client that waits for its end. */
  async finish(): Promise<void> {
    const blockers = blockersOf(this.#stored).filter((member) => member.status.state === "stored");
    for (const member of this.#recorder.find(
      this.flow,
      blockers.map(({ id }) => id),
    )) {
      if (member.#stored.status.state === "stored") await member.attempt();
    }
    const [blocker] = blockersOf(this.#stored);
    if (blocker) {
      const remedy = "replace that or run it again, or call the step's own run";
      throw this.#notFinished(`is held by the member ${blocker.id}, which is ${blocker.status.state}; ${remedy}`);
    }
    const surplus = surplusOf(this.#stored);
    if (surplus > 0) {
      const remedy = "keep their arguments equal in every run, or call the step's own run";
      throw this.#notFinished(`is held, because its submitter did not repeat ${surplus} of the members; ${remedy}`);
    }
    const { state, error } = await this.run();
    if (state === "delayed")
      throw this.#notFinished(`is delayed (${error?.message ?? ""}); wait again to run it again`);
  }

  /** Starts an attempt, or joins the one that is running. */
  attempt(): Promise<CapturedOutcome> {
    const worker = this.#recorder.workers.get(this.flow);
    if (!worker) {
      const message = `the job ${this.id} is only recorded; to run it, pass the App of flow ${this.flow} to capture`;
      throw new ConfigurationError(message, { jobId: this.id });
    }
    if (this.#depth > MAX_CHAIN) {
      throw new RangeError(
        `task ${this.type} continues a chain of ${MAX_CHAIN} jobs that each submit the next; ` +
          "run single jobs with jobs.submitted[index].run(), instead of jobs.run() or eager",
      );
    }
    if (inStartup()) throw this.#notFinished("cannot run before startup has returned; do not wait for it there");
    for (let caller = runningAttempt(); caller; caller = caller.caller) {
      if (caller === this.#attempt) throw this.#notFinished("waits for its own end; remove that wait");
    }
    this.#running ??= this.#runAttempt(worker).finally(() => {
      this.#running = undefined;
    });
    return this.#running;
  }

  #notFinished(cause: string): NotFinished {
    return new NotFinished(`the job ${this.id} ${cause}`, { problem: "not-finished", jobId: this.id });
  }

  async #runAttempt(worker: Runner): Promise<CapturedOutcome> {
    const stored = this.#stored;
    const { id, type, status } = stored;
    if (stored.isRedriven) {
      stored.isRedriven = false;
      this.#nextAttempt = 1;
    }
    const cancelled = status.state === "cancelled";
    const checkpoint = this.outcome?.checkpoint;
    const key = stored.members && !stored.headers["workpulling-key"] ? undefined : status.key; // not an inherited one
    const options = { id, type, flow: this.flow, key, attempt: this.#nextAttempt, checkpoint, cancelled };
    const headers = Object.entries(stored.headers).filter(([name]) => DELIVERED_HEADERS.includes(name));
    headers.push(["ce-workpullingsequence", String(status.sequence)]);
    if (this.outcome) headers.push(["ce-workpullingredelivered", "true"]);
    const followed = batchIn(stored.headers["workpulling-after"]);
    if (followed) headers.push(["ce-workpullingafter", encodeURIComponent(followed)]);
    const attempt = new RecordedAttempt(this.#recorder, stored, options, Object.fromEntries(headers));
    const turn = attempt.turnAt(worker, stored.uniqueName);
    // The test retries, so the failure was not final.
    for (const job of this.failureJobs) if (job.runnable) cancel(job.#stored);
    attempt.depth = this.#depth;
    this.#attempt = attempt;
    stored.status = { ...status, state: "stored", phase: "running" };
    stored.cancelAttempt = () => attempt.notifyCancelled();

    const [outcome, answer] = await attempt.run(worker, turn);
    const intake = this.#recorder.intakeOf(this.flow);
    const isSuperseded = ["failed", "rejected", "delayed"].includes(outcome.state) && intake.isSuperseded(stored);
    const state = isSuperseded ? "cancelled" : STATES[outcome.state];
    const failure = state === "dead-lettered" ? outcome.error : undefined;
    if (state !== "stored") this.#nextAttempt++;
    this.outcome = outcome;
    stored.cancelAttempt = undefined;
    stored.result = state === "confirmed" ? answer : undefined;
    stored.status = {
      ...status,
      state,
      phase: state === "stored" ? "scheduled" : undefined,
      endedAt: state === "stored" ? undefined : new Date(),
      attempts: status.attempts + (failure ? 1 : 0),
      reason: failure && summaryOf(failure),
      history: [...(status.history ?? []), { outcome: state === "confirmed" ? state : outcome.state }],
      progress: outcome.progress.at(-1),
    };
    const { onFailure } = declarationIn(worker, type);
    const failureId = failure && onFailure && intake.storeFailureJob(stored, onFailure);
    [this.#failureJob] = this.#recorder.find(this.flow, failureId ? [failureId] : []);
    if (this.#failureJob) this.#failureJob.#depth = this.#depth + 1;
    return outcome;
  }
}

/** Stands in for all flows. */
export class Recorder implements StandIn {
  readonly submitted: RecordedJob[] = [];
  readonly turns = new Turns();
  readonly #intakes = new Map<string, MemoryIntake>();
  readonly #jobs = new Map<string, RecordedJob>(); // by flow and id

  /** workers has the App of each flow. With keepAddresses, a client that was given an address keeps using it. */
  constructor(
    readonly workers: Map<string, Runner>,
    readonly options: CaptureOptions & { keepAddresses?: boolean },
  ) {}

  async send(flow: string, request: Request): Promise<Response> {
    const response = await this.intakeOf(flow).send(request);
    if (request.path.endsWith("/retry")) {
      await this.runEagerly(this.find(flow, [String(memberOf(decodeResult(response), "id"))]));
    }
    return response;
  }

  intakeOf(flow: string): MemoryIntake {
    const onStored = (stored: StoredJob): void => this.#add(new RecordedJob(this, flow, stored));
    const finish = async ({ id }: StoredJob): Promise<void> => this.#jobs.get(`${flow}/${id}`)?.finish();
    return this.#intakes.getOrInsertComputed(flow, () => new MemoryIntake(onStored, finish));
  }

  #add(job: RecordedJob): void {
    this.#jobs.set(`${job.flow}/${job.id}`, job);
    this.submitted.push(job);
    attempts.getStore()?.submitted.push(job);
  }

  find(flow: string, ids: string[]): RecordedJob[] {
    return ids.flatMap((id) => this.#jobs.get(`${flow}/${id}`) ?? []);
  }

  afterSubmit(flow: string, ids: string[]): Promise<void> {
    const unstarted = this.find(flow, ids).filter((job) => !job.outcome);
    for (const job of unstarted) job.readArguments();
    return this.runEagerly(unstarted);
  }

  /** Does nothing inside a job, because the caller of that job runs its children once it has ended. */
  async runEagerly(jobs: RecordedJob[], throwErrors?: boolean): Promise<void> {
    if (this.options.eager && !runningAttempt() && !inStartup()) await this.run(jobs, throwErrors);
  }

  /** Gives one attempt to each of the jobs and their descendants that waits. */
  async run(jobs: RecordedJob[], throwErrors = this.options.throwErrors ?? true): Promise<CapturedOutcome[]> {
    const outcomes: CapturedOutcome[] = [];
    const queue = new Set(jobs);
    for (const job of queue) {
      if (job.runnable) {
        const ended = [await job.attempt()];
        // The failure task runs before its cause is thrown.
        for (const failureJob of job.failureJobs) ended.push(await failureJob.attempt());
        const error = ended.find(hasFailed)?.error;
        if (throwErrors && error) throw error;
        outcomes.push(...ended);
        for (const child of job.failureJobs.flatMap(({ children }) => children)) queue.add(child);
        for (const step of job.unstartedFinalStep) queue.add(step);
      } else {
        queue.delete(job); // a final step gets another turn after a member that was replaced
      }
      for (const child of job.children) queue.add(child);
    }
    return outcomes;
  }
}
