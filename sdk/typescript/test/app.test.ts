import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import { App, currentJob, Delay, type JobHandle, Reject, type StandardSchema } from "../src/index.js";
import { capture, runJob } from "../src/testing.js";
import { intake, recordWarnings, serve } from "./support.js";

console.error = console.warn = () => undefined;

class Point {
  constructor(readonly x: number) {}
}

/** Passes the input through a task, and returns what its handler has received. */
async function carry(input: unknown, schema?: StandardSchema) {
  let received: unknown = "nothing";
  await runJob(
    new App("f").task("keep", (value: unknown) => void (received = value), { schema }),
    input,
  );
  return received;
}

test("an input arrives equal", async () => {
  const json = { text: "\ud800é", list: [null, [1.5]], empty: {} };
  for (const input of [undefined, null, "", "[1]", 0, false, {}, json]) assert.deepEqual(await carry(input), input);
  assert.deepEqual(await carry(Object.assign(Object.create(null), { a: 1, b: undefined })), { a: 1 });
  assert.deepEqual(await carry({}, z.object({ copies: z.int().default(1) })), { copies: 1 });
});

test("an input that JSON would change is refused, unless the schema restores it", async () => {
  const bytes = z.array(z.int());
  const cases: [unknown, string, z.ZodType?][] = [
    [new Date(0), "Date", z.coerce.date()],
    [2n ** 70n, "bigint", z.coerce.bigint()],
    [new Map([[1, 2]]), "Map", z.array(z.tuple([z.int(), z.int()])).transform((entries) => new Map(entries))],
    [new Set([1]), "Set", bytes.transform((members) => new Set(members))],
    [Buffer.from("a"), "Buffer", bytes.transform((numbers) => Buffer.from(numbers))],
    [new Uint8Array(1), "Uint8Array", bytes.transform((numbers) => Promise.resolve(new Uint8Array(numbers)))],
    [new Point(1), "Point", z.object({ x: z.int() }).transform(({ x }) => new Point(x))],
    [NaN, "non-finite number"],
    [undefined, "undefined"],
    [() => 1, "function"],
    [new Error("a"), "Error"],
    [/a/, "RegExp"],
  ];
  for (const [value, type, schema] of cases) {
    const input = { list: [value] };
    const message = new RegExp(`^task keep: the ${type} at input\\.list\\[0\\] would arrive as `);
    await assert.rejects(carry(input), { name: "InvalidRequest", message });
    if (schema) assert.deepEqual(await carry(input, z.object({ list: z.array(schema) })), input);
  }
  const order = z.object({ number: z.int() });
  await assert.rejects(carry({ number: "1" }, order), { name: "InvalidRequest", message: /not valid: number/ });
  await assert.rejects(carry({ number: 1, note: "dropped" }, order), /input\.note would arrive as undefined/);
  await assert.rejects(carry(Symbol()), /symbol at input /);
});

test("a result is what its type says, or is omitted", async () => {
  class Circle extends Point {
    get area() {
      return this.x ** 2;
    }
  }
  const outcomeOf = (value: unknown) =>
    runJob(
      new App("f").task("give", () => value),
      undefined,
    );
  assert.deepEqual((await outcomeOf([new Date(0), new Point(1)])).result, ["1970-01-01T00:00:00.000Z", { x: 1 }]);
  assert.equal((await outcomeOf(new Uint8Array())).result, undefined);
  for (const value of [new Circle(1), new Error("a"), /a/, new Date(NaN)]) {
    const { state, error } = await outcomeOf({ value });
    assert.equal(state, "succeeded");
    assert.match(String(error), new RegExp(`ResultUnavailable: .*${value.constructor.name} at result.value`));
  }
});

test("a task is a function, and its jobs have its name as their type", async (t) => {
  const batch = '[{"status": 400, "problem": {"title": "refused"}}]';
  const { url, requests } = await intake(t, [
    [201, {}, '{"id": "a"}'],
    [207, {}, batch],
  ]);
  const double = new App("f", { url }).task("verdoppeln/ä", (number: number) => 2 * number);
  assert.equal(double(2), 4);
  assert.equal((await double.options({ key: "k", delay: 1 }).submit(2, { delay: 2, id: "mine" })).id, "a");
  const outcomes = [];
  for await (const outcome of double.options({ key: "k" }).map([NaN, 3])) outcomes.push(String(outcome));

  const [submitted, mapped] = requests;
  const headers = ["workpulling-type", "workpulling-key", "workpulling-delay", "idempotency-key", "body"];
  assert.deepEqual(
    headers.map((name) => submitted?.[name]),
    ["verdoppeln%2F%C3%A4", "k", "2.000s", "mine", "2"],
  );
  assert.match(outcomes.join("\n"), /^InvalidRequest: payload 1: .*non-finite.*\nInvalidRequest: refused$/);
  assert.match(mapped?.body ?? "", /^\[\{[^}]*"type":"verdoppeln\/ä"[^}]*"data_base64":"Mw=="\}\]$/);
  assert.equal(mapped?.["workpulling-key"], "k");
});

test("a producer that does not know an option must be upgraded", async (t) => {
  const { url } = await intake(t, [[400, {}, '{"detail": "the option workpulling-type is unknown; the options…"}']]);
  const submission = new App("f", { url }).task("a", () => 1).submit();
  await assert.rejects(submission, { name: "InvalidRequest", message: /upgrade the flow/ });
});

test("a task that cannot work is refused", () => {
  const app = new App("f");
  app.task("send", () => 1);
  assert.throws(() => app.task("send", () => 2), /already has a task send/);
  for (const name of ["", "a\n", "dev.workpulling.job"]) assert.throws(() => app.task(name, () => 1), /name of a task/);
  for (const attempts of [0, 1.5, NaN]) assert.throws(() => app.task("a", () => 1, { attempts }), RangeError);
  // @ts-expect-error: a direct call would have no job
  assert.throws(() => app.task("a", (input: number, job: unknown) => [input, job]), /currentJob/);
});

test("a development server may load a task again, but a worker refuses a repeated name", async (t) => {
  const environment = process.env;
  process.env = { ...environment, NODE_ENV: "development" };
  t.after(() => (process.env = environment));
  const repeated = /already has a task send/;

  const app = new App("f");
  app.task("send", () => "first");
  const send = app.task("send", () => "saved");
  using jobs = capture(app);
  await send.submit();
  assert.equal((await jobs.run())[0]?.result, "saved");
  await assert.rejects(app.start(), repeated);
  await assert.rejects(app.run(), repeated);

  const mounted = new App("f");
  mounted.task("send", () => "first");
  await mounted.start();
  const saved = mounted.task("send", () => "saved");
  assert.equal((await runJob(saved, undefined)).result, "saved");

  const late: App = new App("f", { startup: () => late.task("send", () => "second") });
  late.task("send", () => "first");
  await assert.rejects(late.start(), repeated);
});

test("a job's type chooses its task", async (t) => {
  const logged = recordWarnings(t);
  const app = new App("shop");
  app.task("ä", (input: unknown) => [input, currentJob()?.type, currentJob()?.flow]);
  const post = await serve(t, app);
  assert.deepEqual((await runJob(app, { a: 1 }, { type: "ä" })).result, [{ a: 1 }, "ä", "shop"]);
  assert.deepEqual(await (await post({ "ce-type": "%C3%A4" }, "[1]")).json(), [[1], "ä", null]);
  assert.equal((await post({ "ce-type": "%C3%A4" }, "{")).status, 422);

  for (const type of ["constructor", "constructor"]) {
    const response = await post({ "ce-type": type });
    assert.deepEqual([response.status, response.headers.has("retry-after")], [503, true]);
    assert.match(await response.text(), /no task "constructor"/);
  }
  assert.equal(logged().length, 1);
  assert.match((await post({ "ce-type": "%E2%82%AC" })).headers.get("workpulling-reason") ?? "", /no task "\\u20ac"/);
  const untyped = await runJob(app, 1);
  assert.equal(untyped.state, "rejected");
  assert.match(String(untyped.error), /--type/);
});

test("each outcome of a task has its status", async (t) => {
  let outcome: unknown;
  const app = new App("f");
  app.task("limited", () => outcome, { attempts: 3 });
  app.task("plain", () => outcome);
  const post = await serve(t, app);
  for (const [type, value, status] of [
    ["limited", new Error(), 500],
    ["limited", NaN, 204],
    ["limited", Object.defineProperty(new Error(), "message", { get: () => assert.fail() }), 500],
    ["limited", new Reject(), 422],
    ["limited", new Delay(), 503],
    ["limited", 1, 200],
    ["plain", new Error(), 500],
  ] as const) {
    outcome = value;
    assert.equal((await post({ "ce-type": type }, "{}")).status, status);
  }
});

type Same<A, B> = [A, B] extends [B, A] ? true : false;
type ResultOf<Handle> = Handle extends JobHandle<infer Result> ? Result : never;
const hasResult =
  <Want>() =>
  <Handle>(_: Handle, same: Same<ResultOf<Handle>, Want>) =>
    same;

/** It never runs. `npm run lint` fails if tsc accepts a wrong call, or infers another type. */
export async function checkTypes(app: App) {
  const send = app.task("send", (mail: { to: string }) => Promise.resolve({ to: mail.to, at: new Date() }));
  const remind = app.task("remind", ({ at }) => at.getTime(), { schema: z.object({ at: z.coerce.date() }) });
  const sweep = app.task("sweep", () => undefined);
  const mixed = app.task("mixed", () => ({
    point: new Point(1),
    set: new Set([new Date()]),
    list: [1, undefined],
    pair: [1, "a"] as [number, string],
    optional: {} as { note?: string; extra: unknown },
    method: () => 1,
  }));
  (await send({ to: "ana" })).at satisfies Date;
  hasResult<{ to: string; at: string }>()(await send.options({ delay: 1 }).submit({ to: "ana" }), true);
  hasResult<number>()(remind.job("a"), true);
  hasResult<undefined>()(await sweep.submit(), true);
  hasResult<Buffer | undefined>()(app.task("bytes", () => new Uint8Array()).job("a"), true);
  hasResult<{
    point: { x: number };
    set: string[];
    list: (number | null)[];
    pair: [number, string];
    optional: { note?: string; extra: unknown };
  }>()(mixed.job("a"), true);
  for await (const result of remind.map([{ at: new Date() }])) result satisfies number | Error;

  // @ts-expect-error: a wrong member
  await send({ to: 1 });
  // @ts-expect-error: a wrong member
  await send.submit({ to: 1 });
  // @ts-expect-error: no input
  await send.submit();
  // @ts-expect-error: an input for a task without one
  await sweep.submit(1);
  // @ts-expect-error: the schema gives a Date
  await remind.options({ key: "a" }).submit({ at: "today" });
  // @ts-expect-error: wrong inputs
  send.map(["ana"]);
  // @ts-expect-error: an unknown option
  send.options({ jobId: "a" });
  // @ts-expect-error: the schema contradicts the handler
  app.task("wrong", (text: string) => text, { schema: z.int() });
  // @ts-expect-error: a Date arrives as a string
  (await send.job("a").result()).at satisfies Date;
  // @ts-expect-error: a wrong member
  await runJob(send, { to: 1 });
}
