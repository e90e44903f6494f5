// The worker: a request listener that passes the sidecar's requests to a handler.

import { timingSafeEqual } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { types } from "node:util";
import { type Content, decodePayload, type DecodingOptions, encode, plain, TEXT_TYPE } from "./codec.js";
import { keepOutput, type Scope, tagConsole, withScope } from "./context.js";
import { asError, decisionIn, isDelay, isError, PublicDelay, responseStatusOf, ResultUnavailable } from "./errors.js";
import { reportOf, summaryOf } from "./failure.js";
import { Attempt, type Job, optional } from "./job.js";
import { withLibraryScopes } from "./libraries.js";
import { type Limits, LimitSender } from "./limits.js";
import { checkOptions } from "./options.js";
import { Announcer, APPLIED, type Declaration, isApplied, type TaskTable } from "./task-table.js";
import { findUnwritable, isUnfinished, whole } from "./values.js";

export interface StartupOptions {
  /** The worker takes no job until it has returned. */
  startup?: () => unknown;
}

export interface LifecycleOptions extends StartupOptions {
  /**
   * Runs around each job, and must call next, which runs the handler. The job ends as next does, unless the hook throws.
   */
  around?: (job: Job, next: () => Promise<unknown>) => unknown;
}

export interface WorkerOptions<Payload = unknown> extends DecodingOptions<Payload>, LifecycleOptions {}

/** Runs jobs. It is an App, or is made with worker or batchedWorker. */
export interface Worker {
  /**
   * Runs startup, and serves jobs on loopback until SIGTERM. The port is that in PORT, or 8080.
   * The process exits within two seconds of its return.
   */
  run(port?: number): Promise<void>;
  /** Runs startup, once, and announces the tasks to the sidecar. */
  start(): Promise<void>;
  /** Serves one job, as a route of Express or a listener of node:http. */
  readonly listener: (request: IncomingMessage, response: ServerResponse) => void;
}

/** How a worker runs one kind of job. */
export interface Route {
  process: (content: Content, job: Attempt) => unknown;
  limits?: Limits;
  declaration?: Declaration;
  /** A client relies on the type of the result, so one that would contradict it is omitted. */
  typed?: boolean;
}

/** The response that gives a job its outcome. */
interface Answer extends Content {
  status: number;
  headers?: Record<string, string | number>;
  /** What the handler threw, or why a confirmed job has no result. */
  error?: Error;
}

// SIGTERM arrives after the drain, so a job that still runs has had its time.
const SHUTDOWN_MS = 3000;
// The code after run has this long. An open database pool would otherwise keep the process until it is killed.
const CLEANUP_MS = 2000;
const SIDECAR_ADDRESSES = ["127.0.0.1", "::1", "::ffff:127.0.0.1"];
const TOKEN_HEADER = "workpulling-worker-token";
// It lets a success count after the timeout. The sidecar cannot tell, because the SDK watches every job's URL.
const UNINTERRUPTED = { "workpulling-uninterrupted": "true" };
const SERVER_OPTIONS = {
  // After a handler has blocked the event loop, these timeouts would close connections whose jobs are still unread.
  keepAliveTimeout: 0,
  headersTimeout: 0,
  requestTimeout: 0,
  // A job has up to 16 KiB of attributes, which percent-encoding can triple.
  maxHeaderSize: 64 << 10,
};
const MAX_EXPLANATION_BYTES = 200;

function textAnswer(status: number, text = ""): Answer {
  return { status, body: Buffer.from(text), contentType: TEXT_TYPE };
}

export class HttpWorker implements Worker {
  readonly announcer: Announcer;
  readonly #routeOf: (job: Job) => Route;
  readonly #options: LifecycleOptions;
  readonly #limitSender = new LimitSender();
  // `workpulling run` sets it, because there every local program can reach the port.
  readonly #token = Buffer.from(process.env.WORKPULLING_WORKER_TOKEN ?? "");
  #starting?: Promise<unknown>;
  #started = false;

  /** What routeOf throws is the outcome of the job. */
  constructor(
    routeOf: (job: Job) => Route,
    options: LifecycleOptions,
    table = (): TaskTable => ({ tasks: [], others: true }),
  ) {
    this.announcer = new Announcer(table);
    this.#routeOf = routeOf;
    this.#options = options;
  }

  async run(port = Number(process.env.PORT) || 8080): Promise<void> {
    const server = createServer(SERVER_OPTIONS, this.listener);
    // Process 1 of a container ignores a signal without a handler.
    process.once("SIGTERM", () => {
      if (!server.listening) process.exit();
      const giveUp = setTimeout(() => process.exit(1), SHUTDOWN_MS);
      server.close(() => clearTimeout(giveUp));
      setInterval(() => server.closeIdleConnections(), 50).unref();
    });
    await this.start();
    await once(server.listen(port, "127.0.0.1"), "close");
    setTimeout(() => process.exit(), CLEANUP_MS).unref();
  }

  start(): Promise<void> {
    return this.#startServing();
  }

  async #startServing(jobUrl?: string): Promise<void> {
    await this.prepare(); // startup may add tasks
    if (this.announcer.isDue) await this.announcer.announce(jobUrl);
  }

  /** Is start for the test helpers, whose tasks must not replace those of a worker in the same pod. */
  async prepare(): Promise<void> {
    const scope = { starting: true };
    try {
      await (this.#starting ??= withScope(scope, () => Promise.resolve().then(this.#options.startup)));
      this.#started = true;
    } catch (error) {
      this.#starting = undefined; // the next job of a mounted worker tries again
      throw error;
    } finally {
      scope.starting = false;
    }
  }

  readonly listener = (request: IncomingMessage, response: ServerResponse): void => {
    if (!("writeHead" in (response as object)))
      throw new TypeError("listener takes the request and the response of node:http");
    tagConsole(); // not in runJob, where a test may watch the console
    // The request has broken off, or a middleware has answered.
    const fail = (): void => void response.destroy();
    const send = ({ status, headers, body, contentType }: Answer): void => {
      const content = status === 204 ? {} : { "content-type": contentType, "content-length": body.length };
      try {
        response.writeHead(status, headers ? { ...content, ...headers } : content).end(body);
      } catch {
        fail();
      }
    };
    const refusal = refusalOf(request, this.#token);
    Reflect.deleteProperty(request.headers, TOKEN_HEADER); // handlers log job.headers, and pass them on
    if (refusal) send(refusal);
    else
      read(
        request,
        (content) => void this.answer(content, new Attempt(request.headers as Job["headers"])).then(send, fail),
        fail,
      );
  };

  answer(content: Content, job: Attempt): Promise<Answer> {
    if (job.log) keepOutput();
    const scope = { job };
    return withScope(scope, () => {
      const loading = job.begin();
      const url = job.headers["workpulling-job-url"]; // a test's job has none
      const mustAnnounce = this.announcer.isDue && url !== undefined;
      const isReady = this.#started && !mustAnnounce;
      const preparing = isReady
        ? loading
        : Promise.resolve(loading).then(() => (mustAnnounce ? this.#startServing(url) : this.prepare()));
      // The libraries' scopes begin after startup, so that what it sets in them also reaches later jobs.
      const run = (): Promise<Answer> => withLibraryScopes(job, () => this.#answer(content, job, scope, preparing));
      return preparing ? preparing.then(run, run) : run();
    });
  }

  // A job's path awaits only what is pending, because each await costs CPU time in every job.
  async #answer(content: Content, job: Attempt, scope: Scope, prepared?: Promise<void>): Promise<Answer> {
    let route: Route | undefined;
    let outcome: unknown;
    try {
      if (prepared) await prepared; // its failure is the job's
      const { process, limits, declaration } = (route = this.#routeOf(job)); // after startup, which may add tasks
      if (!isApplied(declaration, job.headers)) throw await this.announcer.delay(job.headers["workpulling-job-url"]);
      if (declaration?.attempts === 1 && job.headers[APPLIED] === undefined) this.announcer.warnOfRepeats(job.type);
      if (limits) await this.#limitSender.declare(limits, job);
      const { around } = this.#options;
      outcome = await (around ? runInside(around, job, () => process(content, job)) : process(content, job));
    } catch (thrown) {
      outcome = asError(thrown);
    }
    if (job.saving) await job.saving;
    job.end();
    const answer = isError(outcome) ? failureOf(outcome, job) : successOf(outcome, job, route);
    if (answer.status < 300 && job.uninterrupted) answer.headers = { ...answer.headers, ...UNINTERRUPTED };
    if (job.replacesWorker) answer.headers = { ...answer.headers, "workpulling-replace-worker": "true" };
    const log = job.log?.close();
    if (log) answer.headers = { ...answer.headers, "workpulling-log": log };
    scope.job = undefined;
    return answer;
  }
}

/** Returns the outcome of work, so that a hook that forgets to return it or swallows an error confirms nothing. */
async function runInside(
  around: NonNullable<LifecycleOptions["around"]>,
  job: Job,
  work: () => unknown,
): Promise<unknown> {
  const run = async (): Promise<unknown> => {
    const value = await work();
    if (isError(value)) throw value;
    return value;
  };
  let outcome: Promise<unknown> | undefined;
  try {
    await around(job, () => (outcome = optional(run())));
  } finally {
    await outcome?.catch(() => undefined); // the job keeps its slot for as long as its handler runs
  }
  if (!outcome) throw new TypeError("the hook around has not called next; to skip a job, throw Reject or Delay");
  return outcome;
}

/** Confirms the job even if its result cannot be written, because a retry would only repeat the work. */
function successOf(value: unknown, job: Attempt, route?: Route): Answer {
  if (value === undefined) return textAnswer(204);
  const replacer = route?.typed ? whole : plain;
  try {
    return { status: 200, ...encode(value, replacer) };
  } catch {
    if (isUnfinished(value)) {
      const message = "the result holds a promise, a generator or a stream; await or read it in the handler";
      return failureOf(new TypeError(message), job);
    }
  }
  const fault = `JSON cannot hold the ${findUnwritable(value, replacer) ?? "result"}`;
  console.warn("workpulling: job %j is confirmed without its result: %s", job.id, fault);
  // The text is ASCII without a percent sign, and so is its own encoding.
  const headers = { "workpulling-result-omitted": fault.slice(0, MAX_EXPLANATION_BYTES) };
  const error = new ResultUnavailable(fault, { problem: "result-omitted", jobId: job.id });
  return { ...textAnswer(204), headers, error };
}

/** The message goes into the body, not Workpulling-Reason, so that the producer does not log payloads. */
function failureOf(error: Error, job: Attempt): Answer {
  try {
    return describeFailure(error, job);
  } catch {
    // The job must get its outcome even if a getter of the error throws.
    return describeFailure(new Error("the handler has thrown an error that cannot be printed"), job);
  }
}

function describeFailure(error: Error, job: Attempt): Answer {
  const decision = decisionIn(error);
  if (decision) {
    const reason = decision instanceof PublicDelay && { "workpulling-reason": decision.message };
    const headers = isDelay(decision) ? { "retry-after": decision.seconds, ...reason } : undefined;
    return { ...textAnswer(responseStatusOf(decision), summaryOf(decision)), headers, error };
  }
  if (!job.cancelled) {
    const print = (): void => console.error("workpulling: job %j failed in attempt %d:", job.id, job.attempt, error);
    if (job.log) job.log.report(print);
    else print();
  }
  return { ...textAnswer(500, reportOf(error)), error };
}

function hasToken(request: IncomingMessage, token: Buffer): boolean {
  const given = Buffer.from(String(request.headers[TOKEN_HEADER] ?? ""));
  return given.length === token.length && timingSafeEqual(given, token);
}

/** Returns the answer to a request that is no job of the worker's sidecar, or whose payload is gone. */
function refusalOf(request: IncomingMessage, token: Buffer): Answer | undefined {
  const { headers, method } = request;
  // An app's own port may be public, and a job makes the worker send requests to the job's URL.
  if (
    !SIDECAR_ADDRESSES.includes(request.socket.remoteAddress ?? "") ||
    "forwarded" in headers ||
    "x-forwarded-for" in headers
  ) {
    return textAnswer(403, "this route takes jobs only from the sidecar in its pod");
  }
  if (method !== "POST" || !headers["ce-workpullingmessageid"] || !headers["workpulling-job-url"]) {
    return textAnswer(method === "GET" ? 200 : 400, "this is a worker; submit jobs to its flow");
  }
  if (token.length > 0 && !hasToken(request, token)) {
    return textAnswer(403, "this worker takes jobs only from its own sidecar; submit jobs to its flow");
  }
  if (request.readableEnded && !("body" in request)) {
    return textAnswer(500, "the app has read the request before the worker; turn body parsing off for this route");
  }
  return undefined;
}

/** Calls fail if the request breaks off, so that no handler sees a part of a payload. */
function read(request: IncomingMessage & { body?: unknown }, use: (content: Content) => void, fail: () => void): void {
  const contentType = request.headers["content-type"] ?? "";
  if (request.readableEnded) {
    // A body parser of Express leaves what it has read in the request.
    Promise.resolve(request.body)
      .then((body) => use(Buffer.isBuffer(body) ? { body, contentType } : encode(body)))
      .catch(fail);
    return;
  }
  const parts: Buffer[] = [];
  request.on("data", (part: Buffer) => parts.push(part));
  request.on("end", () => use({ body: Buffer.concat(parts), contentType })).on("error", fail);
}

/** Makes a worker that passes the payload of every job to handler. */
export function workerOf<Payload>(
  handler: (payload: Payload, job: Attempt) => unknown,
  options: WorkerOptions<Payload>,
): Worker {
  const route: Route = {
    process: (content, job) => {
      const payload = decodePayload(content, options);
      return types.isPromise(payload) ? payload.then((checked) => handler(checked, job)) : handler(payload, job);
    },
  };
  return new HttpWorker(() => route, options);
}

/**
 * Makes a worker of a function of a payload and a job.
 *
 * Returning confirms the job. Reject makes it a dead letter, Delay puts it off, and after any other error it is retried.
 *
 * In a result, a Set or a typed array becomes an array. A result with a Map or a bigint is omitted. One that holds a
 * promise or is a stream fails the job.
 */
export function worker<Payload = unknown>(
  handler: (payload: Payload, job: Job) => unknown,
  options: WorkerOptions<Payload> = {},
): Worker {
  checkOptions("worker", options, ["schema", "as", "startup", "around"]);
  return workerOf(handler, options);
}
