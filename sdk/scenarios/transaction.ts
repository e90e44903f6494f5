// Serves the task of test/sdk/node_transaction_test.go, or submits it in transactions of node-postgres.

import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import { context, propagation, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { W3CTraceContextPropagator } from "@opentelemetry/core";
import pg from "pg";
import { App, type AppOptions, Client, currentJob, type Task } from "workpulling";

const TEXT = "100% größer 📦 ' \" \\ $1 \0 \ud800";
const KEY = "kunde é/%41";
const SPAN = { traceId: "0af7651916cd43dd8448eb211c80319c", spanId: "b7ad6b7169203331", traceFlags: 1 };

function shop(options?: AppOptions): { app: App; confirm: Task<string, { text: string; id?: string }> } {
  const app = new App("shop", options);
  const confirm = app.task(
    "bestätigen 100%",
    (text: string) => {
      const job = currentJob();
      const traceId = job?.headers.traceparent?.split("-")[1];
      return { text, id: job?.id, key: job?.key, priority: job?.headers["workpulling-priority"], traceId };
    },
    { transactional: true },
  );
  return { app, confirm };
}

async function awaitEmptyOutbox(database: pg.PoolClient): Promise<void> {
  while ((await database.query("SELECT FROM workpulling_outbox.jobs")).rowCount) await setTimeout(10);
}

async function submit(connectionString?: string): Promise<void> {
  context.setGlobalContextManager(new AsyncLocalStorageContextManager());
  propagation.setGlobalPropagator(new W3CTraceContextPropagator());
  const pool = new pg.Pool({ connectionString });
  const transaction = await pool.connect();
  // No run has started.
  const { app, confirm } = shop({ socket: "workpulling-data/run/intake.sock", retryFor: 0 });

  const withoutTable = shop({ outbox: 'public.no"ne' }).confirm.submit("lost", { transaction });
  await assert.rejects(withoutTable, { name: "ConfigurationError", message: /`workpulling outbox shop`/ });
  await assert.rejects(confirm.submit("lost", { transaction }), { name: "ConfigurationError", message: /JobSource/ });
  await transaction.query("INSERT INTO workpulling_outbox.flows VALUES ('shop')"); // as if its source had run before
  await transaction.query("BEGIN READ ONLY");
  await assert.rejects(confirm.submit("read only", { transaction }), { code: "25006" });
  await transaction.query("ROLLBACK");

  await transaction.query("BEGIN");
  const rolledBack = await confirm.submit("rolled back", { transaction });
  await transaction.query("ROLLBACK");

  await transaction.query("BEGIN");
  await assert.rejects(confirm.submit("pool", { transaction: pool }), /pool/);
  await assert.rejects(confirm.submit("bad key", { transaction, key: "\0" }), /key/);
  const delayed = await confirm.submit("delayed", { transaction, delay: 3600, expires: 7200 });
  const dated = await confirm.submit("dated", { transaction, notBefore: new Date(Date.now() + 3600_000) });
  const order = confirm.options({ transaction, id: "bestellung-ü", key: KEY, priority: "high" });
  const job = await context.with(trace.setSpanContext(context.active(), SPAN), () => order.submit(TEXT));
  assert.equal((await order.submit(TEXT)).id, "bestellung-ü");
  const unique = confirm.options({ unique: "é %41", delay: 3600 });
  for (const text of ["first", "second"]) await unique.submit(text, { transaction });
  const last = await confirm.submit("last", { transaction, id: "|like|a full id" });
  await transaction.query("COMMIT");

  await assert.rejects(job.status(), { name: "Unavailable" });
  const result = job.result();
  console.log("committed"); // the test now starts the flow
  assert.deepEqual(await result, { text: TEXT, id: job.id, key: KEY, priority: "high", traceId: SPAN.traceId });
  assert.equal((await last.result()).id, last.id);
  assert.equal((await order.submit(TEXT, { transaction: false })).id, job.id);
  assert.equal((await confirm.submit("last", { id: "|like|a full id" })).id, last.id);
  await assert.rejects(unique.submit("direct"), { name: "TypeError", message: /is transactional/ });
  await awaitEmptyOutbox(transaction);
  const ofAnotherProgram = new Client("shop", { socket: "workpulling-data/run/intake.sock" });
  const merged = await ofAnotherProgram.submit("third", { type: "bestätigen 100%", unique: "é %41", delay: 3600 });
  for (const waiting of [delayed, dated]) assert.equal((await waiting.status()).phase, "scheduled");
  await assert.rejects(rolledBack.result({ timeout: 0.2 }), { name: "NotFinished", message: /rolled back/ });
  const ids = await Array.fromAsync(app.client.jobs(), ({ id }) => id);
  assert.deepEqual(ids.sort(), [delayed.id, dated.id, job.id, last.id, merged.id].sort());

  await transaction.query("BEGIN");
  await delayed.cancel({ transaction });
  await transaction.query("ROLLBACK");
  await transaction.query("BEGIN");
  for (const id of [dated.id, merged.id, "unknown"]) await confirm.job(id).cancel({ transaction });
  await confirm.submit("replaced", { transaction, id: dated.id, replace: true });
  await transaction.query("COMMIT");
  await awaitEmptyOutbox(transaction);
  assert.deepEqual([(await delayed.status()).phase, (await merged.status()).state], ["scheduled", "cancelled"]);
  assert.equal((await confirm.job(dated.id).result()).text, "replaced");

  const reused = await order.submit("same id, other input");
  await assert.rejects(reused.result(), { name: "IdReused" });
  await transaction.query("DELETE FROM workpulling_outbox.jobs WHERE attributes ->> 'workpulling-id' = $1", [job.id]);

  // With the flow up, the wait begins before the commit.
  await transaction.query("BEGIN");
  const open = await confirm.submit("open", { transaction });
  await assert.rejects(open.wait({ timeout: 0.2 }), { name: "NotFinished" });
  const [{ state }] = await Promise.all([open.wait(), transaction.query("COMMIT")]);
  assert.equal(state, "succeeded");
  transaction.release();
  await pool.end();
}

const [role, database] = process.argv.slice(2);
await (role === "serve" ? shop().app.run() : submit(database));
