// Decides whether a call joins a transaction, and turns it into a row of the flow's outbox.

import { isUtf8 } from "node:buffer";
import { inWorker } from "./context.js";
import { ConfigurationError, InvalidRequest, MAX_DELAY_SECONDS } from "./errors.js";
import { type Flow, isGiven, type JobOptions, optionHeaders, type Submission, type SubmitOptions } from "./flow.js";
import { FULL_ID } from "./replace.js";

/** A connection to PostgreSQL, such as a client of node-postgres. The statement has placeholders such as $1. */
export interface Transaction {
  query(text: string, values: string[]): PromiseLike<unknown>;
}

export interface TransactionOptions extends SubmitOptions {
  /**
   * Inserts the job into the app's outbox table instead of sending it, so it runs only if the transaction commits.
   * false submits without the default transaction.
   *
   * It cannot be combined with batch or timeout. The database's timeouts apply. A unique name needs a task with the
   * option transactional, or a default transaction.
   */
  transaction?: Transaction | false;
}

/** The option of the calls that cannot join a transaction. They throw while there is a default one, unless it is false. */
export interface OptOut {
  transaction?: false;
}

export interface OutboxOptions {
  /** The "table" or "schema.table" for the jobs of transactions. The default is workpulling_outbox.jobs. */
  outbox?: string;
  /**
   * The default of each submission: a function that returns the caller's transaction if there is one, or a connection.
   * Jobs use only a function, because one job's rollback would undo another's rows on a connection that they share.
   */
  transaction?: Transaction | (() => Transaction | null | undefined);
}

const NOT_WITH_TRANSACTION = ["batch", "timeout"] as const;
const OPT_OUT = "to submit without the transaction, pass transaction: false";
const NOT_TRANSACTIONAL =
  "a direct call with this unique name could overtake the one in the transaction; " +
  "declare the task with transactional: true, or give the App or Client a default transaction";
const NEEDS_TRANSACTION =
  "the task is transactional, so a call with a unique name goes through the outbox; pass a client as transaction, " +
  "also outside BEGIN, or declare the task with transactional: false and never use one";
const ACTION = "@action";
/** Is protocol.OutboxActionLevel. */
const ACTION_LEVEL = 2;
const DEFAULT_TABLE = "workpulling_outbox.jobs";
const MAX_KEY_BYTES = 256;
const FAULT_OF_SQLSTATE = new Map<unknown, string>([
  ["22P02", "has never been read by a JobSource of this flow"],
  ["3F000", "does not exist"],
  ["42P01", "does not exist, or lacks its table of flows"],
  ["42501", "needs the rights USAGE on its schema, INSERT on itself and SELECT on its table of flows"],
  ["42703", "lacks a column"],
  ["42804", "has a column of another type"],
]);
const ACTION_FAULT_OF_SQLSTATE = new Map<unknown, string>([
  ...FAULT_OF_SQLSTATE,
  ["22P02", "has never been read by a JobSource of 0.9 or later whose flow has such a producer too"],
  ["42P01", "does not exist, or lacks the table of levels that 0.9 has added"],
  ["42501", "needs the rights USAGE on its schema, INSERT on itself and SELECT on its tables of flows and levels"],
]);
const CLIENT_ADVICE = "pass a client of node-postgres, or an object whose query(text, values) returns a promise";

/** Stands for a transaction while a test captures its rows. */
const UNUSED_TRANSACTION: Transaction = { query: () => Promise.resolve() };

const quoted = (name: string): string => `"${name.replaceAll('"', '""').replace(".", '"."')}"`;

export class Outbox {
  /** The option of each task. */
  readonly transactional = new Map<string | undefined, boolean | undefined>();
  readonly #flow: Flow;
  readonly #table: string;
  readonly #default: OutboxOptions["transaction"];

  constructor(flow: Flow, { outbox = DEFAULT_TABLE, transaction }: OutboxOptions) {
    if (typeof outbox !== "string" || !/^[^.\0]+(\.[^.\0]+)?$/.test(outbox)) {
      throw new ConfigurationError(`the outbox ${JSON.stringify(outbox)} must have the form "table" or "schema.table"`);
    }
    this.#flow = flow;
    this.#table = outbox === "workpulling_outbox" ? DEFAULT_TABLE : outbox;
    this.#default = transaction;
  }

  /** Is transactionOf, but keeps the calls of a unique name on one route, because a row is read later. */
  transactionOfSubmission(type: string | undefined, options: TransactionOptions): Transaction | undefined {
    if (typeof options.unique !== "string") return this.transactionOf(options);
    const isTransactional = this.transactional.get(type) ?? isGiven(this.#default);
    const transaction = this.transactionOf(options, isTransactional);
    if (isTransactional === (transaction !== undefined)) return transaction;
    throw new TypeError(isTransactional ? NEEDS_TRANSACTION : NOT_TRANSACTIONAL);
  }

  /** Returns the transaction that a call joins, or throws if that cannot be one. */
  transactionOf(options: TransactionOptions, needsRow = false): Transaction | undefined {
    const isExplicit = "transaction" in options;
    const transaction = isExplicit ? options.transaction : this.#current(needsRow);
    if (transaction === false || !(isExplicit || transaction)) return undefined;
    checkTransaction(transaction);
    const conflict = NOT_WITH_TRANSACTION.find((name) => isGiven(options[name]));
    if (conflict) throw new TypeError(`transaction cannot be combined with ${conflict}; ${OPT_OUT}`);
    return transaction;
  }

  /** Returns the other options of a call that cannot join a transaction, or throws if it is in one. */
  withoutTransaction<Options extends Pick<TransactionOptions, "transaction">>(
    call: string,
    { transaction, ...options }: Options,
  ): Omit<Options, "transaction"> {
    if (transaction ?? this.#current()) throw new TypeError(`a transaction is for submit, not for ${call}; ${OPT_OUT}`);
    return options;
  }

  #current(needsRow = false): Transaction | undefined {
    // A captured job runs inside the transaction of its submitter, which is not the job's own.
    const given = this.#default;
    if (inWorker() && this.#flow.standIn) return needsRow && given ? UNUSED_TRANSACTION : undefined;
    if (typeof given === "function" && !("query" in given)) return given() ?? undefined;
    return inWorker() ? undefined : (given as Transaction | undefined);
  }

  /** Passes on the driver's errors, except those of the setup, because apps repeat a transaction by their codes. */
  async insert(transaction: Transaction, row: Row): Promise<void> {
    const { name } = this.#flow;
    const prefix = this.#table === DEFAULT_TABLE ? "workpulling_outbox." : `${this.#table}_`;
    const hasAction = ACTION in row.attributes;
    const levelCheck = hasAction
      ? ` AND name IN (SELECT flow FROM ${quoted(`${prefix}levels`)} WHERE level >= ${ACTION_LEVEL})`
      : "";
    // The id's cast fails unless a source has registered the flow. With the casts from text, no driver encodes a value
    // again. Adapters rely on each placeholder appearing once, in order.
    const inserted = transaction.query(
      `INSERT INTO ${quoted(this.#table)} (id, payload, content_type, key, attributes) VALUES (coalesce(` +
        `(SELECT gen_random_uuid()::text FROM ${quoted(`${prefix}flows`)} WHERE name = $1::text${levelCheck}), ` +
        "'no JobSource reads this outbox for the flow ' || $2::text)::uuid, " +
        "$3::text, $4::text, nullif($5::text, ''), $6::text::jsonb)",
      [
        name,
        name,
        row.payload,
        row.contentType,
        row.key,
        JSON.stringify({ ...row.attributes, "workpulling-flow": name }),
      ],
    );
    // Without a promise, nothing says that the row was written. The query of bun:sqlite only prepares a statement.
    if (!("then" in (Object(inserted) as object)))
      throw new TypeError(`the transaction's query gave no promise; ${CLIENT_ADVICE}`);
    try {
      await inserted;
    } catch (error) {
      const fault = faultOf(error, hasAction ? ACTION_FAULT_OF_SQLSTATE : FAULT_OF_SQLSTATE);
      if (!fault) throw error;
      const advice = `apply what \`workpulling outbox ${name} --sql\` and \`workpulling outbox ${name}\` print`;
      throw Object.assign(new ConfigurationError(`the outbox ${this.#table} ${fault}; ${advice}`), { cause: error });
    }
  }
}

/** Looks for PostgreSQL's error code, also where Drizzle, Sequelize and Prisma keep the driver's error. */
function faultOf(error: unknown, faults: ReadonlyMap<unknown, string>): string | undefined {
  if (typeof error !== "object" || error === null) return undefined;
  const { code, originalCode, cause, original, meta, driverAdapterError } = error as Record<string, unknown>;
  return faults.get(originalCode ?? code) ?? faultOf(cause ?? original ?? meta ?? driverAdapterError, faults);
}

function checkTransaction(transaction: Transaction | undefined): asserts transaction is Transaction {
  // A direct submission would run the job of a transaction that is rolled back.
  if (!transaction) throw new TypeError(`the transaction is ${String(transaction)}; ${CLIENT_ADVICE}`);
  if (typeof transaction.query !== "function") throw new TypeError(`the transaction has no query; ${CLIENT_ADVICE}`);
  if ("escapeId" in transaction) throw new TypeError(`an outbox needs PostgreSQL, not MySQL; ${CLIENT_ADVICE}`);
  if (isPool(transaction)) {
    throw new TypeError(
      "a pool would write outside the transaction; pass the client from pool.connect() that began it, " +
        "or what your library gives to the transaction's callback",
    );
  }
}

/** Recognizes the pools of node-postgres, Sequelize and TypeORM, and TypeORM's managers and repositories that use one. */
function isPool(value: object): boolean {
  const { manager = value } = value as { manager?: object };
  const { "@instanceof": kind, queryRunner } = Object(manager) as Record<string, unknown>;
  const isTypeOrmPool = kind === Symbol.for("EntityManager") && !queryRunner;
  return "idleCount" in value || "connectionManager" in value || isTypeOrmPool;
}

/** Refuses what the source would set aside after the commit, when the caller can no longer react. */
export function checkSchedule({ priority, delay, notBefore, expires }: JobOptions): void {
  if (isGiven(priority) && !["high", "normal", "low"].includes(priority)) {
    throw new InvalidRequest("the priority must be high, normal or low");
  }
  if (isGiven(delay) && isGiven(notBefore)) throw new InvalidRequest("delay and notBefore exclude each other");
  const began = Date.now();
  const ahead = (time: number | Date): number => (typeof time === "object" ? (time.getTime() - began) / 1000 : time);
  const start = delay ?? notBefore;
  if (![start, expires].filter(isGiven).every((time) => ahead(time) <= MAX_DELAY_SECONDS)) {
    throw new InvalidRequest("delay, notBefore and expires must be seconds or a Date, at most 3650 days ahead");
  }
  if (!isGiven(expires)) return;
  const meansNever = typeof expires === "object" ? expires.getUTCFullYear() <= 1970 : expires < 0.001;
  if (meansNever) throw new InvalidRequest("expires must be more than 0 seconds, or a Date after 1970");
  if (isGiven(start) && ahead(expires) <= ahead(start)) {
    throw new InvalidRequest("expires must be later than delay or notBefore, or the job could never start");
  }
}

interface Row {
  payload: string;
  contentType: string;
  key: string;
  attributes: Record<string, string>;
}

/** Returns the row for a submission, or throws if the flow would not take it. */
export function rowOf({ headers, body, options }: Submission, id: string): Row {
  const {
    "content-type": contentType = "",
    "workpulling-key": keyHeader,
    "workpulling-type": type,
    "workpulling-replace": replace,
    ...attributes
  } = headers;
  const key = decodeURIComponent(keyHeader ?? "");
  const isValidKey = /\S/.test(key) && !/\p{Cc}/u.test(key) && Buffer.byteLength(key) <= MAX_KEY_BYTES;
  if (keyHeader !== undefined && !isValidKey) {
    throw new InvalidRequest(`the key must be printable text of at most ${MAX_KEY_BYTES} bytes`);
  }
  if (body.length === 0 || body.includes(0) || !isUtf8(body)) {
    throw new InvalidRequest("the payload of a job in a transaction must be UTF-8 text without NUL");
  }
  if (!/^[ -~]+$/.test(contentType)) throw new InvalidRequest("the contentType must be printable ASCII");
  if (type !== undefined) attributes["ce-type"] = decodeURIComponent(type);
  if (replace !== undefined) {
    if (id.startsWith("|") || FULL_ID.test(id)) {
      throw new InvalidRequest(`a transaction cannot replace a job by its full id; ${OPT_OUT}`, { jobId: id });
    }
    attributes[ACTION] = "replace";
  }
  delete attributes["idempotency-key"];
  attributes["workpulling-id"] = id;
  // The row can wait in the table, so a duration would count from too late. A unique job takes no time.
  if (!isGiven(options.unique)) {
    delete attributes["workpulling-delay"];
    Object.assign(attributes, optionHeaders(timesOf(options)));
  }
  return { payload: body.toString(), contentType, key, attributes };
}

/** Returns the row that cancels a job. */
export function cancellationOf(id: string): Row {
  // Such a job can be another account's, which the source would not tell.
  if (id.startsWith("|") && !id.startsWith("|sha256|")) {
    const message = "a transaction cannot cancel an id that begins with |; pass transaction: false";
    throw new InvalidRequest(message, { jobId: id });
  }
  return { payload: "", contentType: "", key: "", attributes: { [ACTION]: "cancel", "workpulling-id": id } };
}

function timesOf({ delay, notBefore, expires }: JobOptions): JobOptions {
  const began = Date.now();
  const timeOf = (time?: number | Date): Date | undefined =>
    typeof time === "number" ? new Date(began + Math.round(1000 * Math.max(0, time))) : time;
  return { notBefore: timeOf(delay ?? notBefore), expires: timeOf(expires) };
}
