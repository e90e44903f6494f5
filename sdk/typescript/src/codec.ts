// Converts payloads, results and checkpoints between values and bytes.

import { types } from "node:util";
import { asError, Reject, ResultUnavailable } from "./errors.js";

export const JSON_TYPE = "application/json";
export const TEXT_TYPE = "text/plain; charset=utf-8";

export interface Content {
  body: Buffer;
  contentType: string;
}

/** Returns a CloudEvent in the structured form. */
export function encodeEvent(type: string, source: string, id: string, { body, contentType }: Content): string {
  const data = body.toString("base64");
  return JSON.stringify({ specversion: "1.0", type, source, id, datacontenttype: contentType, data_base64: data });
}

/** The part of https://standardschema.dev that a worker uses. Zod, Valibot and ArkType implement it. */
export interface StandardSchema<Output = unknown> {
  readonly "~standard": {
    readonly validate: (value: unknown) => Validation<Output> | Promise<Validation<Output>>;
  };
}
type Validation<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly { message: string; path?: readonly (PropertyKey | { key: PropertyKey })[] }[] };

export interface DecodingOptions<Payload> {
  /** Checks the payload. A job that does not fit is rejected. */
  schema?: StandardSchema<Payload>;
  /** How to read the payload. By default, its content type decides. */
  as?: "bytes" | "text" | "json";
}

/** Refuses what JSON.stringify would silently turn into null or {}. */
export function plain(_: string, value: unknown): unknown {
  if (typeof value === "bigint") throw new TypeError("a bigint cannot be written as JSON");
  if (typeof value === "number" && !Number.isFinite(value)) throw new TypeError(`${value} cannot be written as JSON`);
  if (typeof value !== "object" || value === null) return value;
  if (Symbol.asyncIterator in value) throw new TypeError("a stream cannot be written as JSON; read it first");
  if (!(Symbol.toStringTag in value)) return value;
  if (types.isTypedArray(value) || types.isSet(value)) return [...value];
  if (Object.keys(value).length > 0) return value;
  throw new TypeError(`a value of type ${String(value[Symbol.toStringTag])} cannot be written as JSON`);
}

export function toJson(value: unknown, replacer = plain): string {
  if (typeof value === "function" || typeof value === "symbol") {
    throw new TypeError(`a ${typeof value} cannot be written as JSON`);
  }
  return JSON.stringify(value ?? null, replacer);
}

/** An empty string travels as JSON, because an empty body is no value. */
export function encode(value: unknown, replacer = plain): Content {
  if (types.isAnyArrayBuffer(value)) return encode(new Uint8Array(value));
  if (types.isUint8Array(value)) {
    return { body: Buffer.from(value.buffer, value.byteOffset, value.length), contentType: "application/octet-stream" };
  }
  if (typeof value === "string" && value) return { body: Buffer.from(value), contentType: TEXT_TYPE };
  return { body: Buffer.from(toJson(value, replacer)), contentType: JSON_TYPE };
}

const isJson = (contentType: string): boolean => /^[^;]*[/+]json\s*(;|$)/i.test(contentType);
const isText = (contentType: string): boolean => /^text\//i.test(contentType);
const utf8 = new TextDecoder("utf-8", { fatal: true });

function textOf({ body, contentType }: Content): string {
  const charset = /charset="?([^";\s]+)/i.exec(contentType)?.[1] ?? "utf-8";
  const decoder = charset === "utf-8" ? utf8 : new TextDecoder(charset, { fatal: true });
  try {
    return decoder.decode(body);
  } catch {
    throw new Reject("the payload is not text");
  }
}

// 2 ** 53 has 16 digits.
const LONG_INTEGER = /(?<![\d.])\d{16}/;
const TOKEN = /\\.|"|-?\d[\d.eE+-]*/gs;

class InexactInteger extends RangeError {
  constructor() {
    super("it has an integer beyond 2 ** 53, which JavaScript would round; send that as a string");
  }
}

/**
 * Is JSON.parse, but refuses an integer whose digits would change.
 * A reviver could read the digits too, but is slower and overflows the stack on deeply nested JSON.
 */
function parseExactly(text: string): unknown {
  const value: unknown = JSON.parse(text);
  if (!LONG_INTEGER.test(text)) return value;
  let inString = false;
  for (const [token] of text.matchAll(TOKEN)) {
    if (token === '"') inString = !inString;
    const isLongInteger = !inString && /^-?\d{16,}$/.test(token);
    if (isLongInteger && String(Number(token)) !== token) throw new InexactInteger();
  }
  return value;
}

/** Returns the value that the content type describes. */
function decode(content: Content, parse = parseExactly): unknown {
  if (isJson(content.contentType)) return content.body.length ? parse(textOf(content)) : undefined;
  return isText(content.contentType) ? textOf(content) : content.body;
}

/** Is like decode, but returns the bytes of a result that contradicts its content type. */
export function decodeResult(content: Content, parse: typeof parseExactly = JSON.parse): unknown {
  try {
    return content.body.length ? decode(content, parse) : undefined;
  } catch (error) {
    if (error instanceof InexactInteger) throw error;
    return content.body;
  }
}

/** Is decodeResult for a job, whose worker can be written in another language. It throws ResultUnavailable. */
export function decodeJobResult(content: Content, jobId: string): unknown {
  try {
    return decodeResult(content, parseExactly);
  } catch (error) {
    const message = `the job ${jobId} has succeeded, but its result cannot be read: ${asError(error).message}`;
    throw new ResultUnavailable(message, { jobId });
  }
}

function convert(content: Content, as: DecodingOptions<unknown>["as"]): unknown {
  if (as === "bytes") return content.body;
  if (!as) return decode(content);
  const text = textOf(content);
  return as === "json" || (isJson(content.contentType) && /^\s*"/.test(text)) ? parseExactly(text) : text;
}

/** Returns what a handler receives, or throws Reject. Only a schema makes it wait. No content is undefined. */
export function decodePayload<Payload>(
  content: Content | undefined,
  options: DecodingOptions<Payload>,
): Payload | Promise<Payload> {
  const { schema, as = schema && !isText(content?.contentType ?? "") ? "json" : undefined } = options;
  let value: unknown;
  try {
    value = content && convert(content, as);
  } catch (error) {
    if (error instanceof Reject) throw error;
    throw new Reject(
      `the payload is not ${error instanceof SyntaxError ? "JSON" : "valid"}: ${asError(error).message}`,
    );
  }
  if (!schema) return value as Payload;
  // A string travels as text, but so does JSON from a submitter that names no other type.
  const mayBeJson = !as && /^\s*[{[]/.test(String(value));
  return validate(schema, value, mayBeJson ? () => decodePayload(content, { schema, as: "json" }) : undefined);
}

/** Returns the schema's output. For a value that does not fit, it returns that of fallback, or throws Reject. */
export async function validate<Output>(
  schema: StandardSchema<Output>,
  value: unknown,
  fallback?: () => Output | Promise<Output>,
): Promise<Output> {
  const checked = await schema["~standard"].validate(value);
  if (!checked.issues) return checked.value;
  if (fallback) return fallback();
  const faults = checked.issues.map(({ path = [], message }) => {
    const field = path.map((part) => String(typeof part === "object" ? part.key : part)).join(".");
    return field ? `${field}: ${message}` : message;
  });
  throw new Reject(`the payload is not valid: ${faults.join("; ")}`);
}
