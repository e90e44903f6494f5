// The option transaction. test/sdk runs it against PostgreSQL.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import pg from "pg";
import { App, type SubmitOptions, type Transaction } from "../src/index.js";
import { jobIdOf, type Row, uuidOf } from "../src/outbox.js";
import { capture, runJob } from "../src/testing.js";
import { type Answer, intake, recordWarnings } from "./support.js";

function recordingTransaction() {
  const queries: { text: string; values: string[] }[] = [];
  return { queries, query: (text: string, values: string[]) => Promise.resolve(queries.push({ text, values })) };
}

const taskOf = (app: App) => app.task("double", (number: number) => 2 * number);
const OUTBOX_JOB = `shop|${uuidOf("a")}|${"0".repeat(24)}`;
const unknownJob: Answer = [404, {}, '{"type": "not-found"}'];

test("ids agree with the source's", () => {
  const file = new URL("../../../internal/source/testdata/job-ids.json", import.meta.url);
  const vectors = JSON.parse(readFileSync(file, "utf8")) as (Row & { userId: string; jobId: string })[];
  assert.ok(vectors.length > 0);
  for (const vector of vectors) {
    assert.equal(jobIdOf(vector), vector.jobId);
    if (vector.userId) assert.equal(uuidOf(vector.userId), vector.uuid);
  }
});

test("a submission contacts only the database, and quotes its table", async (t) => {
  const { url, requests } = await intake(t);
  const transaction = recordingTransaction();
  await taskOf(new App("shop", { url, outbox: 'My.out"box' })).submit(1, { transaction });
  assert.match(transaction.queries[0]?.text ?? "", /^INSERT INTO "My"\."out""box" \(/);
  assert.equal(requests.length, 0);
  for (const outbox of ["", "a.", "a.b.c", "a\0"]) assert.throws(() => new App("shop", { outbox }), /schema\.table/);
});

test("options that the flow would not take are refused before the statement", async () => {
  const transaction = recordingTransaction();
  const task = taskOf(new App("shop")).options({ transaction });
  const cases: [SubmitOptions, RegExp][] = [
    [{ unique: true }, /combined with unique/],
    [{ replace: true }, /combined with replace/],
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
  assert.deepEqual(transaction.queries, []);
});

test("no other call ignores a transaction", async () => {
  const app = new App("shop");
  const options = { key: "k", transaction: recordingTransaction() };
  const task = taskOf(app).options(options);
  const refusal = /only the submit of a task/;
  assert.throws(() => task.map([1]), refusal);
  assert.throws(() => task.prepare(1), refusal);
  assert.throws(() => app.client.map([1], options), refusal);
  await assert.rejects(task.batch([1]), refusal);
  await assert.rejects(app.client.submit(1, options), refusal);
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
  const job = taskOf(new App("shop", { url, retryFor: 0 })).job(OUTBOX_JOB);
  assert.equal(String(await job.result()), "done");
  assert.equal((await job.wait()).state, "confirmed");
});

test("a handle says why its job may be unknown, and other handles do not wait", async (t) => {
  const { url } = await intake(t, Array<Answer>(100).fill(unknownJob));
  const task = taskOf(new App("shop", { url }));
  const job = task.job(OUTBOX_JOB);
  await assert.rejects(job.result({ timeout: 0.05 }), { name: "NotFinished", message: /rolled back/ });
  await assert.rejects(job.wait({ signal: AbortSignal.timeout(50) }), { name: "TimeoutError" });
  await assert.rejects(job.status(), { name: "NotFound", message: /outbox/ });
  await assert.rejects(job.cancel(), { name: "NotFound", message: /outbox/ });
  for (const id of ["a", `other-${OUTBOX_JOB}`]) await assert.rejects(task.job(id).result(), { name: "NotFound" });
});

test("a long wait for an unknown job warns", async (t) => {
  const warnings = recordWarnings(t);
  const { url } = await intake(t, [unknownJob]);
  const result = taskOf(new App("shop", { url })).job(OUTBOX_JOB).result();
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
  const job = await task.submit(1, options);
  for (const number of [1, 2]) await task.submit(number, options);
  assert.deepEqual(
    jobs.submitted.map((captured) => [captured.payload, captured.options]),
    [1, 2].map((payload) => [payload, options]),
  );
  assert.equal(await task.job(job.id).result(), 2);
  await assert.rejects(task.job("order").result(), { name: "NotFound" });
  await assert.rejects(task.job(OUTBOX_JOB).result(), { name: "NotFound" });
  await assert.rejects(task.submit(1, { transaction: new pg.Pool() }), /pool/);

  const eager = capture(app, { eager: true });
  t.after(() => eager.close());
  await task.submit(3, { transaction });
  assert.equal(eager.submitted[0]?.outcome?.result, 6);
  assert.deepEqual(transaction.queries, []);
});
