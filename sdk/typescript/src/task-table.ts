// What a task declares to its flow's producer, and the table in which a worker announces all its tasks.

import type { StandardSchema } from "./codec.js";
import { ifExists, podFiles, putToSidecar } from "./connection.js";
import { asError, ConfigurationError, PublicDelay } from "./errors.js";

/** Is "true" in a job's headers if the producer applies its task's declaration. */
const LIMITED = "workpulling-limited";
/** Names the applied options in a job's headers, unless the producer or the sidecar is older than 0.9. */
export const APPLIED = "x-workpulling-applied";
export const OPTIONS = ["concurrency", "startsPerSecond", "onFailure", "attempts"] as const;

/** The options of a task that only the producer can carry out, and the task's parameters. */
export interface Declaration {
  concurrency?: number;
  per?: string;
  startsPerSecond?: number;
  onFailure?: string;
  attempts?: number;
  parameters?: Parameters;
}

/** The members that a task's input can have. The CLI and the console check jobs against them. */
interface Parameters {
  required: string[];
  optional: string[];
  others: boolean;
}

export interface TaskTable {
  tasks: (Declaration & { name: string })[];
  /** Jobs of further types are handled too. */
  others: boolean;
}

const ANSWER_SECONDS = 5;
const MAX_TABLE_BYTES = 64 * 1024;
const MAX_COUNT = 2 ** 31 - 1;
const RATE = /^(\d+(?:\.\d+)?)\/(s|sec|second|m|min|minute|h|hour|d|day)$/;
const SECONDS_BY_INITIAL: Partial<Record<string, number>> = { s: 1, m: 60, h: 3600, d: 86400 };
const NOT_APPLIED = "the flow does not apply the task's concurrency, rate, failure task or single attempt yet";

const needsProducer = ({ concurrency, startsPerSecond, onFailure }: Declaration = {}): boolean =>
  (concurrency ?? startsPerSecond ?? onFailure) !== undefined;

/** Reports whether a job with these headers may run. */
export function isApplied(declaration: Declaration = {}, headers: Partial<Record<string, string>>): boolean {
  if (!needsProducer(declaration) && declaration.attempts !== 1) return true;
  const applied = headers[APPLIED]?.split(",");
  if (!applied) return !needsProducer(declaration) || headers[LIMITED] === "true";
  const isNeeded = (option: (typeof OPTIONS)[number]): boolean =>
    option === "attempts" ? declaration.attempts === 1 : declaration[option] !== undefined;
  return OPTIONS.filter(isNeeded).every((option) => applied.includes(option));
}

interface DeclaredOptions {
  concurrency?: number;
  per?: string;
  rate?: string;
  attempts?: number;
  schema?: StandardSchema;
}

/** Throws RangeError for a wrong limit. */
export function declarationOf(
  task: string,
  { concurrency, per, rate, attempts, schema }: DeclaredOptions,
): Declaration {
  const isCount = (value: number): boolean => Number.isInteger(value) && value >= 1 && value <= MAX_COUNT;
  if (concurrency !== undefined && !isCount(concurrency)) {
    throw new RangeError(`the concurrency of task ${task} must be a whole number from 1 to ${MAX_COUNT}`);
  }
  if (per !== undefined) {
    if (concurrency === undefined) {
      throw new RangeError(`the per of task ${task} needs a concurrency; a rate always covers the whole task`);
    }
    if (typeof per !== "string" || per === "" || lacksMember(shapeOf(schema), per)) {
      throw new RangeError(`the per of task ${task} must name a member of its input, not ${JSON.stringify(per)}`);
    }
  }
  return {
    concurrency,
    per,
    startsPerSecond: rate === undefined ? undefined : startsPerSecond(task, rate),
    attempts: attempts && Math.min(attempts, MAX_COUNT),
    parameters: parametersOf(shapeOf(schema, { lenient: true })),
  };
}

function parametersOf({ type, properties, required = [], ...shape }: Shape): Parameters | undefined {
  if (type !== "object" || !properties) return undefined;
  const names = Object.keys(properties);
  const isRequired = (name: string): boolean => required.includes(name) && properties[name]?.default === undefined;
  return {
    required: names.filter(isRequired),
    optional: names.filter((name) => !isRequired(name)),
    others: shape.additionalProperties !== false || "patternProperties" in shape,
  };
}

/** Leaves the parameters out of a table that they would make too large. */
function tableText({ tasks, others }: TaskTable): string {
  const text = JSON.stringify({ tasks, others });
  if (Buffer.byteLength(text) <= MAX_TABLE_BYTES) return text;
  return JSON.stringify({ tasks: tasks.map((task) => ({ ...task, parameters: undefined })), others });
}

export function startsPerSecond(task: string, rate: unknown): number {
  const [, count, unit = ""] = RATE.exec(typeof rate === "string" ? rate : "") ?? [];
  const starts = Number(count) / (SECONDS_BY_INITIAL[unit.charAt(0)] ?? NaN);
  if (starts > 0 && starts < Infinity) return starts;
  throw new RangeError(
    `the rate of task ${task} cannot be read; write a count above 0 and a unit: "2/s", "9/m", "1.5/h"`,
  );
}

/** Throws TypeError if the schemas show that the failure task would reject the task's payloads. */
export function checkFailureSchema(task: string, schema?: StandardSchema, ofFailureTask?: StandardSchema): void {
  const missing = shapeOf(ofFailureTask).required?.find((name) => lacksMember(shapeOf(schema), name));
  if (missing === undefined) return;
  throw new TypeError(`the failure task of ${task} receives that task's input, so make its member ${missing} optional`);
}

/** A part of a JSON Schema. */
export interface Shape {
  type?: unknown;
  format?: unknown;
  default?: unknown;
  anyOf?: Shape[];
  properties?: Partial<Record<string, Shape>>;
  required?: string[];
  additionalProperties?: unknown;
}

/**
 * Is empty unless the schema can describe itself, by the standard's optional part for JSON Schema.
 * lenient asks Zod to describe an object even if a member has a type that JSON lacks.
 */
export function shapeOf(schema?: StandardSchema, { lenient = false } = {}): Shape {
  const standard = schema?.["~standard"] as { jsonSchema?: { input(options: object): Shape } } | undefined;
  try {
    const libraryOptions = lenient ? { unrepresentable: "any" } : undefined;
    return standard?.jsonSchema?.input({ target: "draft-2020-12", libraryOptions }) ?? {};
  } catch {
    return {}; // it has a type that JSON lacks
  }
}

/** Is false in case of doubt. */
function lacksMember({ type, properties, additionalProperties }: Shape, name: string): boolean {
  if (type !== "object") return typeof type === "string";
  return properties !== undefined && !additionalProperties && !Object.hasOwn(properties, name);
}

/** Tells the sidecar a worker's tasks. */
export class Announcer {
  /** The table has changed since the last try, was refused, or had no way to the sidecar. */
  isDue = true;
  #lastFailure = "";
  #hasWarned = false;

  constructor(readonly table: () => TaskTable) {}

  /**
   * Throws ConfigurationError if the sidecar refuses the table.
   * An app that the user has started by hand has no socket, so its table stays due until a job brings its URL.
   */
  async announce(jobUrl?: string): Promise<void> {
    const socket = [process.env.WORKPULLING_WORKER_SOCKET].find(Boolean) ?? ifExists(podFiles.workerSocket);
    if (socket) await this.#send("http://localhost", socket);
    else if (jobUrl) await this.#send(jobUrl);
  }

  warnOfRepeats(task: string): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    console.warn(
      "workpulling: a job of task %s can start again after a crash, although it has one attempt, " +
        "because its producer or this pod's sidecar is older than 0.9; upgrade them",
      task,
    );
  }

  /** Returns the outcome of a job whose options are not applied. A sidecar that has restarted needs the table again. */
  async delay(jobUrl = ""): Promise<PublicDelay> {
    const isAnnounced = await this.#send(jobUrl).catch((error: unknown) => this.#failed(asError(error).message));
    this.isDue = false; // the other tasks go on
    return new PublicDelay(isAnnounced ? 1 : 5, NOT_APPLIED);
  }

  /** Returns whether the sidecar has the table. */
  async #send(url: string, socket?: string): Promise<boolean> {
    this.isDue = false;
    const table = tableText(this.table());
    const answer = await putToSidecar(`${url}/tasks`, socket, table, ANSWER_SECONDS).catch(asError);
    if (!("status" in answer)) return this.#failed(answer.message);
    if (answer.status === 400) {
      this.isDue = true;
      throw new ConfigurationError(`the sidecar refuses the tasks: ${answer.body.toString().trim()}`);
    }
    return answer.status === 204 || this.#failed(`it answered ${answer.status}`);
  }

  #failed(failure: string): false {
    if (failure === this.#lastFailure || !this.table().tasks.some(needsProducer)) return false;
    this.#lastFailure = failure;
    console.warn(
      "workpulling: jobs of tasks with limits or onFailure wait until the sidecar takes the tasks: %s",
      failure,
    );
    return false;
  }
}
