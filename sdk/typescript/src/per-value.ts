// The form in which the producer locks a value of per. It follows PerValue in the runtime's package protocol.

const NUMBER = /^(-?(?:0|[1-9]\d*))(\.\d+)?(e[-+]?\d+)?$/;
const TIME = /^(\d{4}-\d\d-\d\d)(?:[t ](\d\d:\d\d:\d\d)(?:\.\d+)?(?:z|([-+]\d\d:\d\d))?)?$/;
const MAX_PARSED_LENGTH = 400;
const ABSENT = "";

/** Returns the form of a member of a payload. Like the producer, it finds none in what is not JSON in UTF-8. */
export function perValue(payload: Buffer | string, member: string): string {
  let parsed: unknown;
  try {
    parsed = JSON.parse(payload.toString().replace(/^\ufeff/, ""));
  } catch {
    return ABSENT;
  }
  const isObject = typeof parsed === "object" && parsed !== null && !Array.isArray(parsed);
  return isObject ? formOf(Object.getOwnPropertyDescriptor(parsed, member)?.value ?? null) : ABSENT;
}

function formOf(value: unknown): string {
  if (Array.isArray(value)) return joined("[", value.map(formOf));
  if (typeof value === "object" && value !== null) {
    const members = Object.entries(value).map(([name, member]) => [name, formOf(member)] as const);
    const present = members.filter(([, form]) => form !== ABSENT);
    return joined(
      "{",
      present.map(([name, form]) => JSON.stringify(name) + form),
    );
  }
  let text = String(value).replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
  if (text.length <= MAX_PARSED_LENGTH) text = timeForm(numberForm(text));
  text = text.replaceAll("-", "");
  return ["null", "false", "0"].includes(text) ? ABSENT : text;
}

/** Begins with a hyphen, which the form of a scalar never has. */
const joined = (kind: string, forms: string[]): string =>
  forms.length ? `-${kind}${forms.toSorted().reduce((all, form) => `${all}${form.length} ${form}`, "")}` : ABSENT;

function numberForm(text: string): string {
  const [, whole, fraction = "", exponent] = NUMBER.exec(text) ?? [];
  if (whole === undefined) return text;
  if (exponent === undefined && !/[1-9]/.test(fraction)) return whole;
  const number = Math.abs(Number(text));
  return Number.isFinite(number) ? withoutExponent(number) : text;
}

function withoutExponent(number: number): string {
  const [mantissa = "", exponent] = number.toExponential().split("e");
  const digits = mantissa.replace(".", "");
  const point = Number(exponent) + 1;
  if (point <= 0) return `0.${"0".repeat(-point)}${digits}`;
  return point >= digits.length ? digits.padEnd(point, "0") : `${digits.slice(0, point)}.${digits.slice(point)}`;
}

function timeForm(text: string): string {
  const [, day, time = "00:00:00", offset = "Z"] = TIME.exec(text) ?? [];
  if (day === undefined) return text;
  // Date would take the 30th of February for a day of March. Its toJSON is null for an invalid date.
  const exists = (new Date(`${day}T${time}Z`).toJSON() as string | null)?.startsWith(day);
  const milliseconds = Date.parse(`${day}T${time}${offset}`);
  return exists && !Number.isNaN(milliseconds) ? String(milliseconds / 1000) : text;
}
