// Named tasks. A task is a job whose type is the task's name, and whose payload is its input as JSON.

import {
  type BatchHandle,
  type BatchOptions,
  currentBatch,
  type FinalStepOptions,
  PreparedJob,
  submitBatch,
} from "./batch.js";
import { batchItems, memberOutcome } from "./batch-results.js";
import { readingCells } from "./cells.js";
import {
  Client,
  CLIENT_OPTIONS,
  type ClientOptions,
  flowOf,
  isPrintable,
  JobHandle,
  outboxes,
  submit,
  SUBMIT_OPTIONS,
} from "./client.js";
import { type Content, decodePayload, type StandardSchema } from "./codec.js";
import { inStartup } from "./context.js";
import { Reject, UnknownTask, type WorkpullingError } from "./errors.js";
import { type CallOptions, type Flow, signalOf } from "./flow.js";
import { DEFAULT_TYPE, type Job } from "./job.js";
import { type LimitOptions, limitsOf } from "./limits.js";
import { checkMapOptions, MAP_OPTIONS, type MapOptions, Results } from "./map.js";
import { checkOptions } from "./options.js";
import { type OptOut, Outbox, type TransactionOptions } from "./outbox.js";
import { checkFailureSchema, declarationOf } from "./task-table.js";
import { checkLock, encodeInput, NO_INPUT, type Received } from "./values.js";
import { HttpWorker, type LifecycleOptions, type Route, type Worker } from "./worker.js";

export interface AppOptions extends ClientOptions, LifecycleOptions {}

export interface TaskOptions<Input = unknown> extends LimitOptions {
  /** Checks the input, and can restore values that JSON lacks. It runs in the submitter and in the worker. */
  schema?: StandardSchema<Input>;
  /** The most jobs that run at once in the whole flow, or for each value of per. */
  concurrency?: number;
  /** A member of the input. It cannot be optional, because the flow does not know the function's defaults. */
  per?: NoInfer<RequiredMember<Input>>;
  /** Spaces the starts of all the task's jobs evenly, such as "2/s", "100/m", "1000/h" or "5/d". */
  rate?: string;
  /**
   * Another task of this App. It gets a job with the same input for each that becomes a dead letter, also by a timeout
   * or a crash. There, currentJob().failure has the dead letter's id and reason.
   */
  onFailure?: NoInfer<((input: Input) => unknown) | (() => unknown)> & Pick<Task, "job">;
  /**
   * Sends each call with a unique name through the outbox, so that none overtakes another. Without it, such a call
   * cannot be in a transaction. The default is whether the App has a default transaction.
   */
  transactional?: boolean;
}

type RequiredMember<Input> = [Input] extends [readonly unknown[] | string | number | boolean]
  ? never
  : { [Name in keyof Input & string]: undefined extends Input[Name] ? never : Name }[keyof Input & string];

type SetByTask = "contentType" | "type";
type TaskSubmitOptions = Omit<TransactionOptions, SetByTask>;
type TaskMapOptions = Omit<MapOptions, SetByTask>;

/** A function that can also run as a job. Make one with App.task. Result is what a client receives. */
export interface Task<Input = unknown, Returned = unknown, Result = Received<Awaited<Returned>>> {
  /** Calls the function here, without a job. */
  (input: Input): Returned;
  /** Returns once the job is stored. Throws InvalidRequest if the function would not receive an equal input. */
  submit(input: Input, options?: TaskSubmitOptions): Promise<JobHandle<Result>>;
  /** Submits the inputs while you iterate, and yields in order each one's result or WorkpullingError. */
  map(inputs: Iterable<Input> | AsyncIterable<Input>, options?: TaskMapOptions & OptOut): Results<Result>;
  /**
   * Submits the inputs in bulk, and returns once they and the final step are stored. It waits for no result.
   *
   * If a job repeats the call in a later attempt, nothing is stored twice.
   *
   * If the flow takes nothing, it throws Delay after five seconds in a job, and elsewhere Unavailable after retryFor.
   */
  batch(inputs: Iterable<Input> | AsyncIterable<Input>, options?: BatchOptions & OptOut): Promise<BatchHandle>;
  /** Returns a job for the option then of batch. It submits nothing. */
  prepare(input: Input, options?: FinalStepOptions): PreparedJob;
  /**
   * Yields the result of each member of a batch, in the order of submission. It does not wait.
   *
   * In a final step, the default is the batch that it follows.
   *
   * A member that has not succeeded yields a WorkpullingError, such as JobFailed, JobCancelled or NotFinished.
   * If one has succeeded and its result is missing, the iteration throws ResultUnavailable.
   */
  results(batchId?: string, options?: CallOptions): AsyncGenerator<Result | WorkpullingError, void>;
  /** Returns the task with other defaults for submit, map, batch and prepare. */
  options(options: TaskSubmitOptions & TaskMapOptions): Task<Input, Returned, Result>;
  /** Returns the handle of an earlier job, by its handle's id or by the id that you gave it. */
  job(id: string): JobHandle<Result>;
}

const forTasks = <Name extends string>(names: readonly Name[]): Exclude<Name, SetByTask>[] =>
  names.filter((name): name is Exclude<Name, SetByTask> => name !== "contentType" && name !== "type");
const TASK_SUBMIT_OPTIONS = forTasks(SUBMIT_OPTIONS);
const TASK_MAP_OPTIONS = forTasks(MAP_OPTIONS);
const TASK_OPTIONS = [...new Set([...TASK_SUBMIT_OPTIONS, ...TASK_MAP_OPTIONS])];

const ROLLOUT_DELAY_SECONDS = 5;
const WARNING_MS = 60_000;
const MAX_WARNINGS = 20; // in that time

const escapeUnit = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;

const repeatedName = (name: string): TypeError =>
  new TypeError(`the app already has a task ${name}; give each its own name`);

/** The key under which a task keeps what runJob needs. */
export const TASK = Symbol.for("workpulling.task");
export interface TaskParts {
  app: App;
  type: string;
  encode: (input: unknown) => Promise<Content>;
  schema?: StandardSchema;
  hasOptions?: boolean;
}

/** The tasks of one flow. It submits them, and is the worker that runs them. */
export class App implements Worker {
  /** The client of the flow, for its batches. */
  readonly client: Client;
  readonly listener: Worker["listener"];

  readonly #flow: Flow;
  readonly #outbox: Outbox;
  readonly #worker: HttpWorker;
  readonly #routes = new Map<string, Route>();
  readonly #warned = new Set<string>();
  #warnedUntil = 0;
  #replacedTask?: string;
  #started = false;
  #ownsProcess = false;

  constructor(
    readonly flow: string,
    options: AppOptions = {},
  ) {
    checkOptions("App", options, [...CLIENT_OPTIONS, "startup", "around"]);
    const clientOptions = Object.fromEntries(CLIENT_OPTIONS.map((name) => [name, options[name]]));
    this.client = new Client(flow, clientOptions);
    this.#flow = flowOf(flow, clientOptions);
    this.#outbox = new Outbox(this.#flow, options);
    this.#worker = new HttpWorker(
      (job) => this.#route(job),
      options,
      () => ({
        tasks: Array.from(this.#routes, ([name, { declaration }]) => ({ name, ...declaration })),
        others: false,
      }),
    );
    this.listener = this.#worker.listener;
    // These are for workpulling/testing.
    Object.defineProperties(this, {
      answer: { value: this.#worker.answer.bind(this.#worker) },
      prepare: { value: () => this.#prepare() },
      announcer: { value: this.#worker.announcer },
    });
  }

  async run(port?: number): Promise<void> {
    this.#refuseReplacedTask();
    this.#ownsProcess = true;
    return this.#worker.run(port);
  }

  async start(): Promise<void> {
    await this.#prepare();
    return this.#worker.start();
  }

  async #prepare(): Promise<void> {
    if (!this.#started) this.#refuseReplacedTask();
    this.#started = true;
    return this.#worker.prepare();
  }

  /** A worker starts before any file is saved, so a task that was replaced by then shares its name with another. */
  #refuseReplacedTask(): void {
    if (this.#replacedTask !== undefined) throw repeatedName(this.#replacedTask);
  }

  /** After a save, the development servers of Next.js and Vite evaluate a task's module again, and keep the App. */
  get #mayReload(): boolean {
    return process.env.NODE_ENV === "development" && !this.#ownsProcess && !inStartup();
  }

  /**
   * Adds a task. Jobs that wait in the flow carry its name, so keep it. The handler's job is currentJob().
   *
   * A member of the input that is undefined counts as absent. A result of bytes arrives as a Buffer, or as undefined
   * if it is empty. A result is omitted if it holds an Error, an invalid Date, or an instance with getters but no
   * toJSON.
   *
   * A repeated name throws. If NODE_ENV is development, it replaces the task instead, and run and start throw.
   */
  task<Input = void, Returned = unknown>(
    name: string,
    handler: (input: Input) => Returned,
    options: TaskOptions<Input> = {},
  ): Task<Input, Returned> {
    checkOptions("task", options, [
      "attempts",
      "timeout",
      "backoff",
      "schema",
      "concurrency",
      "per",
      "rate",
      "onFailure",
      "transactional",
    ]);
    const { schema, per } = options;
    if (!isPrintable(name) || name === DEFAULT_TYPE) {
      throw new TypeError(
        `the name of a task must be a printable string without spaces around it, other than ${DEFAULT_TYPE}`,
      );
    }
    if (this.#routes.has(name)) {
      if (!this.#mayReload) throw repeatedName(name);
      this.#replacedTask = name;
    }
    if (typeof handler !== "function" || handler.length > 1) {
      throw new TypeError(
        `task ${name} needs a function of one input; pass an object, and call currentJob() for the job`,
      );
    }
    const reader = schema && readingCells(schema);
    this.#routes.set(name, {
      limits: limitsOf(name, options),
      declaration: { ...declarationOf(name, options), onFailure: this.#failureTaskOf(name, options) },
      typed: true,
      process: async (content, job) => {
        const given = job.headers["content-type"] === NO_INPUT.contentType ? undefined : content;
        const input = await decodePayload(given, { schema: reader, as: "json" });
        if (reader && per !== undefined) await checkLock(name, content, input, reader, per);
        return handler(input);
      },
    });
    for (const outbox of [this.#outbox, outboxes.get(this.client)])
      outbox?.transactional.set(name, options.transactional);
    this.#worker.announcer.isDue = true;
    const encode: TaskParts["encode"] = (input) => encodeInput(name, input, schema, per);
    return this.#bind(handler, { app: this, type: name, encode, schema }, {});
  }

  #failureTaskOf<Input>(name: string, { onFailure, schema }: TaskOptions<Input>): string | undefined {
    if (onFailure === undefined) return undefined;
    const parts = (Object(onFailure) as { [TASK]?: TaskParts })[TASK];
    if (parts?.app !== this || parts.type === name) {
      throw new TypeError(`the onFailure of task ${name} must be another task of the same App, as its task returns it`);
    }
    if (parts.hasOptions) throw new TypeError(`a failure job takes no options; pass ${parts.type} without them`);
    checkFailureSchema(name, schema, parts.schema);
    return parts.type;
  }

  #bind<Input, Returned>(
    handler: (input: Input) => Returned,
    parts: TaskParts,
    defaults: TaskSubmitOptions & TaskMapOptions,
  ): Task<Input, Returned> {
    const merge = <Options>(options: Options): Options & typeof defaults => ({ ...defaults, ...options });
    const methods: Pick<Task<Input, Returned>, keyof Task> = {
      submit: async (input, options = {}) => {
        checkOptions("submit", merge(options), TASK_SUBMIT_OPTIONS);
        const content = await parts.encode(input);
        return submit(this.#flow, this.#outbox, content, { ...merge(options), contentType: undefined }, parts.type);
      },
      map: (inputs, given = {}) => {
        const options = this.#outbox.withoutTransaction("map", merge<TaskMapOptions>(given));
        checkMapOptions<TaskMapOptions>(options, TASK_MAP_OPTIONS);
        return new Results(this.#flow, inputs, { ...options, contentType: undefined }, parts);
      },
      batch: async (inputs, given = {}) =>
        submitBatch(this.#flow, inputs, this.#outbox.withoutTransaction("batch", merge<BatchOptions>(given)), parts),
      prepare: (input, given = {}) => {
        // It submits nothing, so the default transaction does not matter.
        const options = this.#outbox.withoutTransaction("prepare", { transaction: false, ...merge(given) });
        return new PreparedJob(this.flow, parts, input, options);
      },
      results: (batchId = currentBatch(), options = {}) => this.#results(batchId, signalOf("results", options)),
      options: (options) => {
        checkOptions("options", options, TASK_OPTIONS);
        return this.#bind(handler, { ...parts, hasOptions: true }, merge(options));
      },
      job: (id) => {
        const ofTask = "transaction" in defaults ? { transaction: defaults.transaction } : {};
        return new JobHandle(id, this.#flow, this.#outbox, undefined, ofTask);
      },
    };
    return Object.assign((input: Input) => handler(input), methods, { [TASK]: parts });
  }

  async *#results<Result>(batchId: string, signal?: AbortSignal): AsyncGenerator<Result, void> {
    for await (const item of batchItems(this.#flow, batchId, signal)) yield memberOutcome(item) as Result;
  }

  #route({ type }: Job): Route {
    const route = this.#routes.get(type);
    if (route) return route;
    if (type === DEFAULT_TYPE) {
      throw new Reject("the job names no task; submit it with the task's submit, or add --type TASK to the command");
    }
    const cause = `this worker has no task ${JSON.stringify(type.slice(0, 100)).replace(/[^ -~]/g, escapeUnit)}`;
    if (performance.now() >= this.#warnedUntil) {
      this.#warned.clear();
      this.#warnedUntil = performance.now() + WARNING_MS;
    }
    if (!this.#warned.has(cause) && this.#warned.size < MAX_WARNINGS) {
      this.#warned.add(cause);
      console.warn(
        "workpulling: %s, so such jobs are delayed; deploy or import the code that has it, or cancel them",
        cause,
      );
    }
    throw new UnknownTask(ROLLOUT_DELAY_SECONDS, `${cause}; the job waits for a worker that has it`);
  }
}
