// Writes a job as a row of an outbox table, from which the JobSource with the flow's name takes it.

import { createHash, randomUUIDv7 } from "node:crypto";
import type { Content } from "./codec.js";
import { asError, ConfigurationError, InvalidRequest } from "./errors.js";
import { isGiven, type JobOptions, optionHeaders, type SubmitOptions } from "./flow.js";
import { addTrace, TRACE_HEADERS } from "./libraries.js";

/** A connection to PostgreSQL, such as a client of node-postgres. The statement has placeholders such as $1. */
export interface Transaction {
  query(text: string, values: string[]): PromiseLike<unknown>;
}

export interface TransactionOptions extends SubmitOptions {
  /**
   * Inserts the job into the app's outbox table instead of sending it, so it runs only if the transaction commits.
   *
   * It cannot be combined with unique, replace, batch or timeout. The database's timeouts apply.
   */
  transaction?: Transaction;
}

export interface Row {
  flow: string;
  uuid: string;
  key: string;
  contentType: string;
  attributes: Record<string, string>;
  payload: string;
}

const NOT_WITH_TRANSACTION = ["unique", "replace", "batch", "timeout"] as const;
const MAX_KEY_BYTES = 256;
const MAX_AHEAD_SECONDS = 3650 * 86400;
const UNDEFINED_TABLE = "42P01";
const CLIENT_ADVICE = "pass a client of node-postgres, or an object whose query(text, values) returns a promise";

/** Returns the SQL for "table" or "schema.table". */
export function quoteTable(name = "workpulling_outbox"): string {
  if (typeof name !== "string" || !/^[^.\0]+(\.[^.\0]+)?$/.test(name)) {
    throw new ConfigurationError(`the outbox ${JSON.stringify(name)} must have the form "table" or "schema.table"`);
  }
  return `"${name.replaceAll('"', '""').replace(".", '"."')}"`;
}

export function checkTransaction(transaction: Transaction | undefined): asserts transaction is Transaction {
  // A direct submission would run the job of a transaction that is rolled back.
  if (!transaction) throw new TypeError(`the transaction is ${String(transaction)}; ${CLIENT_ADVICE}`);
  if (typeof transaction.query !== "function") throw new TypeError(`the transaction has no query; ${CLIENT_ADVICE}`);
  if ("escapeId" in transaction) throw new TypeError(`an outbox needs PostgreSQL, not MySQL; ${CLIENT_ADVICE}`);
  if ("idleCount" in transaction) {
    throw new TypeError(
      "a pool would write outside the transaction; pass the client from pool.connect() that began it",
    );
  }
}

/** Refuses what the source would set aside after the commit, when the caller can no longer react. */
function checkSchedule({ priority, delay, notBefore, expires }: JobOptions): void {
  if (isGiven(priority) && !["high", "normal", "low"].includes(priority)) {
    throw new InvalidRequest("the priority must be high, normal or low");
  }
  if (isGiven(delay) && isGiven(notBefore)) throw new InvalidRequest("delay and notBefore exclude each other");
  const began = Date.now();
  const ahead = (time: number | Date): number => (typeof time === "object" ? (time.getTime() - began) / 1000 : time);
  const start = delay ?? notBefore;
  if (![start, expires].filter(isGiven).every((time) => ahead(time) <= MAX_AHEAD_SECONDS)) {
    throw new InvalidRequest("delay, notBefore and expires must be seconds or a Date, at most 3650 days ahead");
  }
  if (!isGiven(expires)) return;
  const meansNever = typeof expires === "object" ? expires.getUTCFullYear() <= 1970 : expires < 0.001;
  if (meansNever) throw new InvalidRequest("expires must be more than 0 seconds, or a Date after 1970");
  if (isGiven(start) && ahead(expires) <= ahead(start)) {
    throw new InvalidRequest("expires must be later than delay or notBefore, or the job could never start");
  }
}

/** Derives a UUID of version 8 from the user's id. Without one, it returns one of version 7. */
export function uuidOf(userId?: string): string {
  if (userId === undefined) return randomUUIDv7();
  const digits = createHash("sha256").update(userId).digest("hex").slice(0, 32);
  return digits.replace(/^(.{8})(.{4}).(.{3}).(.{3})/, "$1-$2-8$3-8$4-");
}

/** Returns the row of a task's job, or throws if the flow would not take its options. */
export function rowOf(flow: string, type: string, { body, contentType }: Content, options: SubmitOptions): Row {
  const conflict = NOT_WITH_TRANSACTION.find((name) => isGiven(options[name]));
  if (conflict) throw new TypeError(`transaction cannot be combined with ${conflict}; leave out one of them`);
  checkSchedule(options);
  const { "workpulling-key": keyHeader, ...schedule } = optionHeaders(options);
  const key = decodeURIComponent(keyHeader ?? "");
  const isValidKey = /\S/.test(key) && !/\p{Cc}/u.test(key) && Buffer.byteLength(key) <= MAX_KEY_BYTES;
  if (keyHeader !== undefined && !isValidKey) {
    throw new InvalidRequest(`the key must be printable text of at most ${MAX_KEY_BYTES} bytes`);
  }
  // The source of another flow sets the row aside because of workpulling-flow.
  const attributes = addTrace({ ...schedule, "ce-type": type, "workpulling-flow": flow });
  return { flow, uuid: uuidOf(options.id), key, contentType, attributes, payload: body.toString() };
}

/** Returns the id that the source will give the row's job. It must agree with idOf in internal/source/job.go. */
export function jobIdOf({ flow, uuid, key, contentType, attributes, payload }: Row): string {
  const generation = "";
  const fields = [flow, generation, uuid, key, contentType];
  for (const name of Object.keys(attributes).sort()) {
    if (!TRACE_HEADERS.includes(name)) fields.push(name, attributes[name] ?? "");
  }
  const hash = createHash("sha256");
  for (const field of fields) hash.update(`${Buffer.byteLength(field)}:${field}`);
  return `${flow}|${uuid}|${hash.update(`.${payload}`).digest("hex").slice(0, 24)}`;
}

/** Leaves out the job of a row with the table's default id, which is a UUID of version 4. */
export const isOutboxJob = (flow: string, id: string): boolean =>
  /^([a-z0-9-]+)\|[0-9a-f-]{14}[78][0-9a-f-]{21}\|[0-9a-f]{24}$/.exec(id)?.[1] === flow;

/** Passes on the driver's errors, except for a missing table, because apps repeat a transaction by their codes. */
export async function insertRow(transaction: Transaction, quotedTable: string, row: Row): Promise<void> {
  // With the casts from text, no driver encodes a value again.
  const inserted = transaction.query(
    `INSERT INTO ${quotedTable} (id, payload, content_type, key, attributes) ` +
      "VALUES ($1::text::uuid, $2::text, $3::text, nullif($4::text, ''), $5::text::jsonb)",
    [row.uuid, row.payload, row.contentType, row.key, JSON.stringify(row.attributes)],
  );
  // Without a promise, nothing says that the row was written. The query of bun:sqlite only prepares a statement.
  if (!("then" in (Object(inserted) as object)))
    throw new TypeError(`the transaction's query gave no promise; ${CLIENT_ADVICE}`);
  try {
    await inserted;
  } catch (error) {
    if ((asError(error) as NodeJS.ErrnoException).code !== UNDEFINED_TABLE) throw error;
    throw new ConfigurationError(
      `the database has no table ${quotedTable}; \`workpulling outbox ${row.flow}\` prints it and its JobSource`,
    );
  }
}
