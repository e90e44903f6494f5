// Reads a text, such as a CSV cell, as spreadsheets write a value of a member's type.

import { types } from "node:util";
import type { StandardSchema } from "./codec.js";
import { type Shape, shapeOf } from "./task-table.js";
import { memberOf } from "./values.js";

const WHOLE = /^-?(0|[1-9]\d*)(\.00?)?$/; // 1.000 is a thousand in many countries
const NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?(e[-+]?\d+)?$/i;
const ISO_DATE = "an ISO date, such as 2026-10-25 or 2026-10-25 14:30:00+02:00";
const TIME = /^(\d{4})-?(\d\d)-?(\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(?:Z|([-+]\d\d)(:\d\d)?)?)?$/;

/** Returns the time in UTC, which is also the zone of a text without one. */
function isoTime(text: string): string | undefined {
  const [, year, month = "", day = "", time = "00:00", hours = "+00", minutes = ":00"] = TIME.exec(text) ?? [];
  const date = `${year ?? ""}-${month}-${day}`;
  const isoOf = (at: string): string | undefined =>
    Number.isNaN(Date.parse(at)) ? undefined : new Date(at).toISOString();
  const exists = isoOf(date)?.startsWith(date); // Date rolls 30 February over
  return exists ? isoOf(`${date}T${time}${hours}${minutes}`) : undefined;
}

function numberOf(form: RegExp, text: string): number | undefined {
  const isExact = Math.abs(Number(text)) <= Number.MAX_SAFE_INTEGER;
  return form.test(text) && isExact ? Number(text) : undefined;
}

/** The forms of each type or format of JSON Schema. read returns undefined for a text of another form. */
const FORMS = new Map<unknown, { advice: string; read: (text: string) => unknown }>([
  ["integer", { advice: "a whole number, such as 3", read: (text) => numberOf(WHOLE, text) }],
  ["number", { advice: "a number, such as 1.5", read: (text) => numberOf(NUMBER, text) }],
  [
    "boolean",
    { advice: "true or false", read: (text) => (/^(true|false)$/i.test(text) ? /^t/i.test(text) : undefined) },
  ],
  [
    "date",
    {
      advice: "an ISO date, such as 2026-10-25",
      read: (text) => (/^\d{8}$/.test(text) ? isoTime(text)?.slice(0, 10) : undefined),
    },
  ],
  ["date-time", { advice: ISO_DATE, read: isoTime }],
]);

function kindsOf({ type, format, anyOf = [] }: Shape = {}): unknown[] {
  return [type, format, anyOf.flatMap(kindsOf)].flat();
}

/** Returns a schema that converts the texts which the given one refuses in the top level of an object. */
export function readingCells<Output>(schema: StandardSchema<Output>): StandardSchema<Output> {
  let shape: Shape | undefined;
  const validate: StandardSchema<Output>["~standard"]["validate"] = async (input) => {
    const checked = await schema["~standard"].validate(input);
    if (!checked.issues) return refuseFalseDate(input, checked.value) ?? checked;
    shape ??= shapeOf(schema, { lenient: true });
    const { properties = {}, required = [] } = shape;
    const converted = new Map<string, unknown>();
    const advice = new Map<unknown, string>();
    for (const name of checked.issues.map(topMemberOf)) {
      if (typeof name !== "string" || !Object.hasOwn(properties, name)) continue;
      const text = memberOf(input, name);
      if (typeof text !== "string") continue;
      const kinds = kindsOf(properties[name]);
      const forms = kinds.flatMap((kind) => FORMS.get(kind) ?? []);
      const value = forms.map((form) => form.read(text)).find((read) => read !== undefined);
      if (value !== undefined) converted.set(name, value);
      else if (text === "" && !required.includes(name)) converted.set(name, undefined);
      else if (text === "" && kinds.includes("null")) converted.set(name, null);
      else if (forms.length) advice.set(name, `; write ${forms.map((form) => form.advice).join(", or ")}`);
    }
    let again: Awaited<ReturnType<typeof validate>> = checked;
    if (converted.size) {
      const members = Object.entries({ ...(input as object), ...Object.fromEntries(converted) });
      again = await schema["~standard"].validate(
        Object.fromEntries(members.filter(([, value]) => value !== undefined)),
      );
    }
    if (!again.issues) return refuseFalseDate(input, again.value) ?? again;
    return {
      issues: again.issues.map((issue) => ({
        path: issue.path,
        message: issue.message + (advice.get(topMemberOf(issue)) ?? ""),
      })),
    };
  };
  return { "~standard": { validate } };
}

/** new Date reads the digits 46320, a spreadsheet's serial day, as a year, and the number as a time in 1970. */
function refuseFalseDate(
  input: unknown,
  output: unknown,
): { issues: { message: string; path: string[] }[] } | undefined {
  if (typeof output !== "object" || output === null || Symbol.iterator in output) return undefined;
  for (const [name, value] of Object.entries(output)) {
    if (!types.isDate(value)) continue;
    const given = memberOf(input, name);
    const isDigits = typeof given === "number" ? value.getUTCFullYear() === 1970 : NUMBER.test(String(given));
    const isFalse = isDigits && value.getTime() === new Date(given as string).getTime(); // not by a parser of the task
    if (isFalse)
      return { issues: [{ path: [name], message: `this number can stand for several dates; write ${ISO_DATE}` }] };
  }
  return undefined;
}

function topMemberOf({ path: [first] = [] }: { path?: readonly (PropertyKey | { key: PropertyKey })[] }): unknown {
  return typeof first === "object" ? first.key : first;
}
