// Finds the part of a task's input or of a result that JSON does not carry. It names types and paths, never content.

import { isDeepStrictEqual, types } from "node:util";
import { JSON_TYPE, plain, type Content, type StandardSchema, validate } from "./codec.js";
import { asError, InvalidRequest, isError, Reject } from "./errors.js";
import { perValue } from "./per-value.js";

type Unchanged = string | number | boolean | null | readonly Unchanged[] | { readonly [key: string]: Unchanged };
type Unwritten = undefined | symbol | ((...parts: never[]) => unknown);
type Element<T> = T extends Unwritten ? null : Json<T>;

/** What becomes of a value in JSON. A value that makes the result omitted has the type never. */
type Json<T> = unknown extends T
  ? T
  : T extends Unchanged | undefined
    ? T
    : T extends { toJSON(): infer Written }
      ? Json<Written>
      : T extends Unwritten | bigint | ReadonlyMap<unknown, unknown> | ArrayBuffer | PromiseLike<unknown>
        ? never
        : T extends readonly unknown[]
          ? number extends T["length"]
            ? Element<T[number]>[]
            : { [Index in keyof T]: Element<T[Index]> }
          : T extends ReadonlySet<infer Member> | (ArrayBufferView & ArrayLike<infer Member>)
            ? Element<Member>[]
            : {
                [Key in keyof T as Key extends symbol ? never : IsMethod<T[Key]> extends true ? never : Key]: Json<
                  T[Key]
                >;
              };
type IsMethod<T> = unknown extends T ? false : [T] extends [Exclude<Unwritten, undefined>] ? true : false;

/** What a client receives if a task returns T. A Date becomes a string, and empty bytes are no result. */
export type Received<T> = unknown extends T
  ? T
  : T extends Uint8Array | ArrayBuffer
    ? Buffer | undefined
    : // eslint-disable-next-line @typescript-eslint/no-invalid-void-type -- a task without a result
      T extends void
      ? undefined
      : Json<T>;

// JSON has no undefined, and a payload cannot be empty. To Python, this is a call without arguments.
export const NO_INPUT: Content = { body: Buffer.from("{}"), contentType: `${JSON_TYPE}; input=undefined` };

const IDENTIFIER = /^[A-Za-z_$][\w$]{0,29}$/;

/** A key that is no identifier may be content, such as an address. */
function pathTo(parent: unknown, path: string, key: string): string {
  if (Array.isArray(parent)) return `${path}[${key}]`;
  return IDENTIFIER.test(key) ? `${path}.${key}` : `${path}[*]`;
}

const isObject = (value: unknown): value is Record<string, unknown> => typeof value === "object" && value !== null;
export const memberOf = (value: unknown, name: string): unknown => (isObject(value) ? value[name] : undefined);
const prototypeOf = (value: object): object | null => Object.getPrototypeOf(value) as object | null;

/** Also recognizes the objects of another realm, such as a Jest test. */
function isRecord(value: unknown): value is Record<string, unknown> {
  return isObject(value) && !prototypeOf(prototypeOf(value) ?? value);
}

function typeOf(value: unknown): string {
  if (typeof value === "number" && !Number.isFinite(value)) return "non-finite number";
  if (!isObject(value)) return value === null ? "null" : typeof value;
  const name = (prototypeOf(value) as { constructor?: { name?: unknown } } | null)?.constructor?.name;
  return typeof name === "string" && IDENTIFIER.test(name) ? name : "object";
}

/** Returns the first part of sent that arrived lacks. A member that a schema adds is a default, and no difference. */
function findChange(sent: unknown, arrived: unknown, path: string): string | undefined {
  if (sent === arrived) return undefined;
  let keys: string[];
  if (Array.isArray(sent) && Array.isArray(arrived) && sent.length === arrived.length) {
    keys = Array.from(sent.keys(), String);
  } else if (isRecord(sent) && isRecord(arrived)) {
    keys = Object.keys(sent).filter((key) => sent[key] !== undefined);
  } else if (isDeepStrictEqual(sent, arrived)) {
    return undefined;
  } else {
    const [before, after] = [typeOf(sent), typeOf(arrived)];
    return `the ${before} at ${path} would arrive ${before === after ? "changed" : `as ${after}`}`;
  }
  for (const key of keys) {
    const change = findChange(Reflect.get(sent, key), Reflect.get(arrived, key), pathTo(sent, path, key));
    if (change) return change;
  }
  return undefined;
}

/** Gives the values that JSON lacks a form from which a schema can restore them. */
function restorable(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const original = this[key]; // a Buffer has already been through its toJSON
  if (types.isTypedArray(original) || types.isSet(original) || types.isMap(original)) return [...original];
  return typeof value === "bigint" ? String(value) : value;
}

/** Returns the payload from which a task's handler receives an equal input, or throws InvalidRequest. */
export async function encodeInput(
  task: string,
  input: unknown,
  schema?: StandardSchema,
  per?: string,
): Promise<Content> {
  try {
    let json = input === undefined ? undefined : ((JSON.stringify(input, restorable) as string | undefined) ?? "null");
    let arrived: unknown = json && JSON.parse(json);
    if (schema) arrived = await validate(schema, arrived);
    const change = input === undefined ? undefined : findChange(input, arrived, "input");
    if (change) throw new Error(`${change}; pass plain JSON, or give the task a schema that restores the value`);
    // The producer knows no defaults, and would lock an input that leaves one out apart from one that has it.
    if (schema && per !== undefined) json = (await withLockedValue(json ?? "{}", arrived, schema, per)) ?? json;
    return json ? { body: Buffer.from(json), contentType: JSON_TYPE } : NO_INPUT;
  } catch (error) {
    throw new InvalidRequest(`task ${task}: ${asError(error).message}`);
  }
}

/**
 * Returns the payload with its member per as the schema has converted it, if that has another lock and gives an equal
 * value. A schema that cannot read its own output may have only the one form that the payload has.
 */
async function withLockedValue(
  payload: Buffer | string,
  converted: unknown,
  schema: StandardSchema,
  per: string,
): Promise<string | undefined> {
  const value = memberOf(converted, per);
  try {
    if (perValue(JSON.stringify({ [per]: value }, restorable), per) === perValue(payload, per)) return undefined;
    const given = JSON.parse(payload.toString().replace(/^\ufeff/, "")) as object;
    const other = JSON.stringify({ ...given, [per]: value }, restorable);
    return isDeepStrictEqual(memberOf(await validate(schema, JSON.parse(other)), per), value) ? other : undefined;
  } catch {
    return undefined;
  }
}

/** Throws Reject if a job holds another lock than one with an equal input would. */
export async function checkLock(
  task: string,
  { body }: Content,
  input: unknown,
  schema: StandardSchema,
  per: string,
): Promise<void> {
  if ((await withLockedValue(body.length ? body : "{}", input, schema, per)) === undefined) return;
  throw new Reject(
    `task ${task} cannot lock this value of ${per}, because its schema changes it or supplies a default; ` +
      "submit it as the task's submit writes it",
  );
}

/** Is like plain, but also refuses an object whose type promises members that JSON leaves out. */
export function whole(this: unknown, key: string, value: unknown): unknown {
  if (value === null && types.isDate(Reflect.get(this as object, key))) throw new TypeError("the Date is invalid");
  const written = plain(key, value);
  if (!isObject(written) || Array.isArray(written)) return written;
  for (let type = prototypeOf(written); type && prototypeOf(type); type = prototypeOf(type)) {
    if (isError(written) || Object.values(Object.getOwnPropertyDescriptors(type)).some((member) => "get" in member)) {
      throw new TypeError(`a value of type ${typeOf(written)} cannot be written as JSON`);
    }
  }
  return written;
}

/** Returns the type and the path of the first part of a result that replacer or JSON.stringify refuses. */
export function findUnwritable(
  value: unknown,
  replacer: typeof plain,
  path = "result",
  parents: unknown[] = [],
): string | undefined {
  if (parents.includes(value)) return `circular reference at ${path}`;
  try {
    const { toJSON } = Object(value) as { toJSON?: unknown };
    const written = replacer.call({ "": value }, "", typeof toJSON === "function" ? toJSON.call(value) : value);
    if (!isObject(written)) return parents.length ? undefined : `${typeOf(value)} at ${path}`;
    for (const [key, member] of Object.entries(written)) {
      const found = findUnwritable(member, replacer, pathTo(written, path, key), [...parents, value]);
      if (found) return found;
    }
    return undefined;
  } catch {
    return `${typeOf(value)} at ${path}`;
  }
}

/** Reports whether a result holds work that has not been done: a promise, a generator or a stream. */
export function isUnfinished(result: unknown): boolean {
  if (isObject(result) && Symbol.asyncIterator in result) return true;
  // The search stays out of other objects. An HTTP client's response holds promises and streams, and is finished.
  const parts = new Set([result]);
  for (const part of parts) {
    if (types.isPromise(part) || types.isGeneratorObject(part)) return true;
    if (!Array.isArray(part) && !isRecord(part)) continue;
    for (const member of Object.values(Object.getOwnPropertyDescriptors(part))) parts.add(member.value);
  }
  return false;
}
