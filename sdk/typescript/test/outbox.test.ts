// The option transaction. test/sdk runs it against PostgreSQL.

import assert from "node:assert/strict";
import { test } from "node:test";
import pg from "pg";
import { App, type AppOptions, Client, type SubmitOptions, type Transaction } from "../src/index.js";
import type { TransactionOptions } from "../src/outbox.js";
import { capture, runJob } from "../src/testing.js";
import { type Answer, intake, recordWarnings } from "./support.js";

function recordingTransaction() {
  const queries: { text: string; values: string[] }[] = [];
  return { queries, query: (text: string, values: string[]) => Promise.resolve(queries.push({ text, values })) };
}

const taskOf = (app: App) => app.task("double", (number: number) => 2 * number, { transactional: true });
const unknownJob: Answer = [404, {}, '{"type": "not-found"}'];

test("a row has the job's id, and times instead of durations", async (t) => {
  t.mock.method(Date, "now", () => Date.parse("2030-01-02T03:00:00Z"));
  const transaction = recordingTransaction();
  const task = taskOf(new App("shop", { outbox: "workpulling_outbox" })).options({ transaction, delay: 60 });
  assert.equal((await task.submit(1, { id: "é %41", expires: 3600, key: "ü" })).id, "é %41");
  await task.submit(1, { unique: "é" });
  const [timed, unique] = transaction.queries;
  assert.match(timed?.text ?? "", /INTO "workpulling_outbox"."jobs" .* FROM "workpulling_outbox"."flows"/);
  assert.deepEqual(timed?.text.match(/\$\d/g), ["$1", "$2", "$3", "$4", "$5", "$6"]);
  assert.deepEqual(timed.values.slice(0, 5), ["shop", "shop", "1", "application/json", "ü"]);
  assert.deepEqual(JSON.parse(timed.values[5] ?? ""), {
    "ce-type": "double",
    "workpulling-flow": "shop",
    "workpulling-id": "é %41",
    "workpulling-not-before": "2030-01-02T03:01:00.000Z",
    "workpulling-expires": "2030-01-02T04:00:00.000Z",
  });
  assert.partialDeepStrictEqual(JSON.parse(unique?.values[5] ?? ""), {
    "workpulling-delay": "60.000s",
    "workpulling-unique": "name=%C3%A9",
  });
});

test("a submission contacts only the database, and quotes its table", async (t) => {
  const { url, requests } = await intake(t);
  const transaction = recordingTransaction();
  await taskOf(new App("shop", { url, outbox: 'My.out"box' })).submit(1, { transaction });
  assert.match(transaction.queries[0]?.text ?? "", /^INSERT INTO "My"\."out""box" \(.* FROM "My"\."out""box_flows"/);
  assert.equal(requests.length, 0);
  for (const outbox of ["", "a.", "a.b.c", "a\0"]) assert.throws(() => new App("shop", { outbox }), /schema\.table/);
});

test("options that the flow would not take are refused before the statement", async () => {
  const transaction = recordingTransaction();
  const task = taskOf(new App("shop")).options({ transaction });
  const cases: [SubmitOptions, RegExp][] = [
    [{ unique: true, expires: 60 }, /combined with expires/],
    [{ replace: true, id: "|ana|17" }, /its full id/],
    [{ batch: "may" }, /combined with batch/],
    [{ timeout: 1 }, /combined with timeout/],
    [{ id: "" }, /the id/],
    [{ key: " " }, /the key/],
    [{ key: "a\0" }, /the key/],
    [{ key: "é".repeat(129) }, /the key/],
    [{ priority: "urgent" as "high" }, /the priority/],
    [{ delay: 1, notBefore: new Date() }, /exclude each other/],
    [{ delay: Date.now() }, /3650 days/],
    [{ delay: NaN }, /3650 days/],
    [{ notBefore: new Date(NaN) }, /3650 days/],
    [{ expires: 0 }, /more than 0/],
    [{ expires: new Date(0) }, /after 1970/],
    [{ delay: 60, expires: 60 }, /never start/],
    [{ signal: AbortSignal.abort() }, /aborted/],
  ];
  for (const [options, message] of cases) await assert.rejects(task.submit(1, options), message);
  for (const payload of [Buffer.of(0xff), "a\0", Buffer.of()]) {
    await assert.rejects(new Client("shop").submit(payload, { transaction }), /UTF-8 text/);
  }
  assert.deepEqual(transaction.queries, []);
});

test("no other call ignores a transaction", async () => {
  const task = taskOf(new App("shop")).options({ transaction: recordingTransaction() });
  const refusal = /a transaction is for submit/;
  assert.throws(() => task.map([1]), refusal);
  assert.throws(() => task.prepare(1), refusal);
  await assert.rejects(task.batch([1]), refusal);
});

test("a default transaction applies to each submission, unless that opts out", async (t) => {
  const transaction = recordingTransaction();
  const { url, requests } = await intake(t);
  for (const given of [transaction, () => transaction]) {
    const app = new App("shop", { url, transaction: given });
    const task = taskOf(app);
    await task.submit(1);
    await app.client.submit(1);
    await task.submit(1, { transaction: false });
  }
  await taskOf(new App("shop", { url, transaction: () => undefined })).submit(1);
  assert.deepEqual([transaction.queries.length, requests.length], [4, 3]);
});

test("a default transaction excludes a call unless that opts out", async () => {
  const app = new App("shop", { transaction: recordingTransaction() });
  const task = taskOf(app);
  using jobs = capture(app);
  const calls = [
    (options: { transaction?: false }) => task.submit(1, { ...options, timeout: 9 }),
    (options: { transaction?: false }) => task.batch([1], { ...options, then: task.prepare(2) }),
    async (options: { transaction?: false }) => Array.fromAsync(task.options(options).map([1])),
    async (options: { transaction?: false }) => Array.fromAsync(app.client.map([1], { ...options, type: "double" })),
  ];
  for (const call of calls) await assert.rejects(call({}), /pass transaction: false/);
  assert.deepEqual(jobs.submitted, []);
  for (const call of calls) await call({ transaction: false });
});

test("a job uses a default function, but no connection that it shares", async (t) => {
  const { url, requests } = await intake(t);
  const [own, shared] = [recordingTransaction(), recordingTransaction()];
  const children = [() => own, shared].map((transaction) => taskOf(new App("shop", { url, transaction })));
  const parent = new App("shop").task("parent", () => Promise.all(children.map((child) => child.submit(1))));
  assert.equal((await runJob(parent, undefined)).state, "succeeded");
  assert.deepEqual([own.queries.length, shared.queries.length, requests.length], [1, 0, 1]);
});

test("a captured job does not join the transaction of its submitter", async () => {
  const app = new App("shop", { transaction: recordingTransaction });
  const member = taskOf(app);
  using jobs = capture(app, { eager: true });
  await app.task("parent", () => member.batch([1])).submit();
  assert.equal(jobs.submitted[1]?.outcome?.result, 2);
});

test("a unique name has one route", async () => {
  const transaction = recordingTransaction();
  const cases: [AppOptions["transaction"], boolean | undefined, TransactionOptions, RegExp | "row" | "direct"][] = [
    [undefined, undefined, {}, "direct"],
    [undefined, undefined, { transaction }, /declare the task with transactional: true/],
    [undefined, undefined, { transaction, unique: true }, "row"],
    [undefined, true, { transaction }, "row"],
    [undefined, true, {}, /pass a client/],
    [undefined, true, { unique: true }, "direct"],
    [transaction, undefined, {}, "row"],
    [transaction, undefined, { transaction: false }, /pass a client/],
    [() => undefined, undefined, {}, /pass a client/],
    [transaction, false, {}, /declare the task with transactional: true/],
    [transaction, false, { transaction: false }, "direct"],
  ];
  for (const [byDefault, transactional, given, route] of cases) {
    const app = new App("shop", { transaction: byDefault });
    const task = app.task("index", (article: number) => article, { transactional });
    const options = { unique: "name", ...given };
    using jobs = capture(app);
    for (const call of [() => task.submit(1, options), () => app.client.submit(1, { ...options, type: "index" })]) {
      if (route instanceof RegExp) await assert.rejects(call(), { name: "TypeError", message: route });
      else assert.equal(Object.keys(await call()).includes("id") ? "direct" : "row", route);
    }
    assert.equal(jobs.submitted.length, route instanceof RegExp ? 0 : 1);
  }
});

test("a captured job can submit a transactional name", async () => {
  const app = new App("shop", { transaction: () => undefined });
  const index = taskOf(app);
  const parent = app.task("parent", async () => {
    await index.submit(1, { unique: "a" });
  });
  assert.equal((await runJob(parent, undefined)).submitted.length, 1);
});

test("a cancellation takes the transaction that a submission would, and needs the source's level", async (t) => {
  const { url, requests } = await intake(t);
  const transaction = recordingTransaction();
  const task = taskOf(new App("shop", { url }));
  const app = new App("shop", { url, transaction });
  assert.ok(await task.job("a").cancel({ transaction }));
  assert.ok(await task.options({ transaction }).job("a").cancel());
  assert.ok(await app.client.job("a").cancel());
  await assert.rejects(app.client.job("|ana|17").cancel(), /pass transaction: false/);
  assert.equal(transaction.queries.length, 3);
  for (const { text, values } of transaction.queries) {
    assert.match(text, /"workpulling_outbox"."levels" WHERE level >= 2/);
    const attributes = { "@action": "cancel", "workpulling-id": "a", "workpulling-flow": "shop" };
    assert.deepEqual(JSON.parse(values[5] ?? ""), attributes);
  }
  await app.client.job("a").cancel({ transaction: false });
  assert.equal(requests.length, 1);

  const refusing = { query: () => Promise.reject(Object.assign(new Error(), { code: "22P02" })) };
  await assert.rejects(task.job("a").cancel({ transaction: refusing }), /JobSource of 0\.9/);
});

test("a capture revives a cancelled job only with replace", async (t) => {
  const warnings = recordWarnings(t);
  const app = new App("shop", { transaction: recordingTransaction() });
  const task = taskOf(app).options({ id: "a" });
  using jobs = capture(app);
  assert.ok(await task.job("unknown").cancel());
  await (await task.submit(1)).cancel();
  await task.submit(1);
  assert.match(warnings().join(), /row aside.*cancelled/);
  const replacement = await task.submit(2, { replace: true });
  assert.deepEqual(
    (await jobs.run()).map(({ result }) => result),
    [4],
  );
  for (const use of ["wait", "result"] as const) await assert.rejects(replacement[use](), /cannot be awaited/);
});

test("a connection of another kind is refused", async () => {
  const task = taskOf(new App("shop"));
  const cases: [unknown, RegExp][] = [
    [new pg.Pool(), /pool\.connect/],
    [{ ...recordingTransaction(), escapeId: String }, /not MySQL/],
    [{ prepare: String }, /has no query/],
    [{ query: {} }, /has no query/],
    [true, /has no query/],
    [undefined, /is undefined/],
    [null, /is null/],
    [{ query: () => ({ run: String }) }, /no promise/],
  ];
  for (const [transaction, message] of cases) {
    await assert.rejects(task.submit(1, { transaction: transaction as Transaction }), { name: "TypeError", message });
  }
});

test("a handle waits for its row and through an outage", async (t) => {
  recordWarnings(t);
  const answers: Answer[] = [unknownJob, "close", [503], unknownJob];
  const { url } = await intake(t, [...answers, [200, {}, "done"], ...answers, [200, {}, '{"state": "confirmed"}']]);
  const job = await taskOf(new App("shop", { url, retryFor: 0 })).submit(1, { transaction: recordingTransaction() });
  assert.equal(String(await job.result()), "done");
  assert.equal((await job.wait()).state, "succeeded");
});

test("a handle says why its job may be unknown, and other handles do not wait", async (t) => {
  const { url } = await intake(t, Array<Answer>(100).fill(unknownJob));
  const task = taskOf(new App("shop", { url }));
  const job = await task.submit(1, { transaction: recordingTransaction() });
  await assert.rejects(job.result({ timeout: 0.05 }), { name: "NotFinished", message: /rolled back/ });
  await assert.rejects(job.wait({ signal: AbortSignal.timeout(50) }), { name: "TimeoutError" });
  await assert.rejects(job.status(), { name: "NotFound", message: /outbox/ });
  await assert.rejects(job.cancel(), { name: "NotFound", message: /outbox/ });
  await assert.rejects(task.job(job.id).result(), { name: "NotFound" });
});

test("a long wait for an unknown job warns", async (t) => {
  const warnings = recordWarnings(t);
  const { url } = await intake(t, [unknownJob]);
  const job = await taskOf(new App("shop", { url })).submit(1, { transaction: recordingTransaction() });
  const result = job.result();
  const later = performance.now() + 11_000;
  t.mock.method(performance, "now", () => later);
  await result;
  assert.match(warnings().join(), /rolled back/);
});

test("the test helpers record and run the job without a table", async (t) => {
  const app = new App("shop");
  const transaction = recordingTransaction();
  const task = taskOf(app);
  const parent = app.task("parent", async () => (await task.submit(4, { transaction })).id);
  const { result, submitted } = await runJob(parent, undefined);
  assert.equal(submitted[0]?.id, result);

  const jobs = capture(app);
  t.after(() => jobs.close());
  const options = { transaction, id: "order", key: "k" };
  const warnings = recordWarnings(t);
  await task.submit(1, options);
  await task.submit(1, { ...options, transaction: false });
  await task.submit(2, options);
  assert.match(warnings().join(), /row aside/);
  assert.deepEqual(
    jobs.submitted.map((captured) => [captured.id, captured.payload, captured.options]),
    [["order", 1, options]],
  );
  assert.ok(await task.job("order").cancel());
  assert.equal((await (await task.submit(1, options)).status()).state, "cancelled");

  await task.submit(5, { transaction, unique: "a" });
  const merged = await task.submit(6, { transaction, unique: "a" });
  assert.deepEqual(
    (await jobs.run()).map((outcome) => outcome.result),
    [12],
  );
  assert.throws(() => merged.id, /has no handle/);
  for (const use of ["status", "wait", "result", "cancel", "retry"] as const) {
    await assert.rejects(merged[use](), { name: "InvalidRequest", message: /has no handle/ });
  }
  await assert.rejects(task.submit(1, { transaction: new pg.Pool() }), /pool/);

  const eager = capture(app, { eager: true });
  t.after(() => eager.close());
  await task.submit(3, { transaction });
  assert.equal(eager.submitted[0]?.outcome?.result, 6);
  assert.deepEqual(transaction.queries, []);
});
