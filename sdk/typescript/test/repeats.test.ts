// Submissions that repeat the id of a job that has ended.

import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import http from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { App, Client, Delay, Reject, type SubmitOptions, type Task } from "../src/index.js";
import { capture, runJob } from "../src/testing.js";
import { type Answer, intake, recordWarnings } from "./support.js";

const repeatOf = (state: string): Answer => [200, {}, JSON.stringify({ id: "a", new: false, state })];
const problem = (status: number, type: string): Answer => [status, {}, JSON.stringify({ type })];
const status = (state: string, worker?: string): Answer => [200, {}, JSON.stringify({ id: "a", state, worker })];

const repeats: [name: string, options: SubmitOptions, answers: Answer[], error?: RegExp][] = [
  ["a waiting job", {}, [repeatOf("stored")]],
  ["a success", {}, [repeatOf("confirmed")]],
  ["a cancelled job", {}, [repeatOf("cancelled")], /that of a cancelled job; to run it, pass replace: true/],
  ["a dead letter", {}, [repeatOf("dead-lettered")], /replace: true/],
  ["a dropped job", {}, [repeatOf("dropped")], /replace: true/],
  ["replacing a success", { replace: true }, [repeatOf("confirmed")], /it has ended; .* unique/],
  ["replacing a running job", { replace: true }, [repeatOf("stored"), status("stored", "w")], /a worker has it/],
  ["replacing a job that ends", { replace: true }, [repeatOf("stored"), status("confirmed", "w")], /it has ended/],
  ["replacing an equal job", { replace: true }, [repeatOf("stored"), status("stored")]],
  ["a cancelled member", { batch: "b" }, [repeatOf("cancelled")]],
  ["replacing a member's success", { batch: "b", replace: true }, [repeatOf("confirmed")]],
  ["a resend after a lost answer", {}, ["close", repeatOf("dead-lettered")]],
  ["a resend after an undecided answer", {}, [problem(503, "unavailable"), repeatOf("dead-lettered")]],
  ["a resend after a proxy's error", { replace: true }, [[502, {}, "<html>"], repeatOf("confirmed")]],
  ["a retry after a refusal", {}, [problem(429, "no-credit"), repeatOf("cancelled")], /replace: true/],
];
for (const [name, options, answers, message] of repeats) {
  test(`${name} ${message ? "throws" : "returns a handle"}`, async (t) => {
    recordWarnings(t);
    const submitted = new Client("f", { url: (await intake(t, answers)).url }).submit(1, { id: "a", ...options });
    if (message) await assert.rejects(submitted, { name: "IdReused", message });
    else assert.equal((await submitted).id, "a");
    assert.deepEqual(answers, []);
  });
}

test("a refused connection is no resend", async (t) => {
  const directory = await mkdtemp(join(tmpdir(), "wp"));
  const socket = join(directory, "s");
  const server = http.createServer((_, response) => response.end('{"id": "a", "state": "cancelled"}'));
  t.after(() => rm(directory, { recursive: true }).finally(() => server.close().closeAllConnections()));
  const submitted = new Client("f", { socket }).submit(1, { id: "a" });
  await setImmediate(); // the first try has failed by then
  server.listen(socket);
  await assert.rejects(submitted, { name: "IdReused" });
});

test("cancelled members warn once for their batch", async (t) => {
  const warnings = recordWarnings(t);
  const client = new Client("f", { url: (await intake(t, [repeatOf("cancelled"), repeatOf("cancelled")])).url });
  for (const id of ["a", "b"]) await client.submit(1, { id, batch: "may" });
  assert.match(warnings().join("\n"), /^.*cancelled job.*replace: true$/);
});

test("a capture throws as a flow does", async () => {
  const app = new App("f");
  const task: Task<boolean, Promise<void>> = app.task("a", async (again: boolean) => {
    if (again) await task.submit(true, { id: "b", replace: true });
  });
  using jobs = capture(app);
  await (await task.submit(false, { id: "a" })).cancel();
  await assert.rejects(task.submit(false, { id: "a" }), /cancelled/);
  await (await task.submit(false, { id: "a", replace: true })).result();
  await assert.rejects(task.submit(false, { id: "a", replace: true }), /has ended/);
  await assert.rejects(task.submit(true, { id: "a", replace: true }), { name: "IdReused", message: /option unique/ });
  await task.submit(true, { id: "b" });
  await assert.rejects(jobs.run(), /a worker has it/);
});

test("a job that has run before goes on", async (t) => {
  recordWarnings(t);
  t.mock.method(console, "error", () => undefined);
  const app = new App("f");
  const child = app.task("child", () => undefined);
  let runs = 0;
  const parent = app.task("parent", async () => {
    await (await child.submit(undefined, { id: "child" })).cancel();
    if (++runs === 1) throw new Delay();
  });
  using jobs = capture(app);
  await parent.submit();
  for (const state of ["delayed", "succeeded"]) assert.equal((await jobs.submitted[0]?.run())?.state, state);
  assert.equal((await runJob(parent, undefined)).error?.name, "IdReused");
  assert.equal((await runJob(parent, undefined, { attempt: 2 })).state, "succeeded");
});

test("a map that repeats dead jobs warns once", async (t) => {
  const warnings = recordWarnings(t);
  const app = new App("f");
  const task = app.task<number, never>("a", () => {
    throw new Reject("broken");
  });
  const jobs = capture(app);
  t.after(() => jobs[Symbol.dispose]());
  for (const count of [0, 1]) {
    for await (const result of task.map([1, 2, 3], { batch: "may" })) assert.ok(result instanceof Error);
    assert.equal(warnings().length, count);
  }
  assert.match(warnings().join(), /replace: true \(3\)/);
});

const found = (id: string, sequence: number): Answer => [200, {}, JSON.stringify({ id, state: "stored", sequence })];
const created: Answer = [201, {}, '{"id": "a", "new": true}'];
const [missing, forbidden, gone] = [
  problem(404, "not-found"),
  problem(403, "forbidden"),
  problem(409, "already-finished"),
];

// header is that of the last submission, which is "own" if it has none, and undefined if nothing was submitted.
const replacements: [name: string, id: string, answers: Answer[], header?: string, error?: RegExp][] = [
  ["a full id", "|ana|1", [found("|ana|1", 7), created], "7,%7Cana%7C1"],
  ["an event's full id", "crm|1", [found("crm|1", 7), created], "7,crm%7C1"],
  ["an own id", "1", [created], "own"],
  ["an own id with a separator", "crm|1", [found("|ana|crm|1", 7), created], "own"],
  ["a new own id with a separator", "crm|1", [missing, created], "own"],
  ["an own id without the verb get", "crm|1", [forbidden, created], "own"],
  ["an unknown full id", "|ana|1", [missing], undefined, /^NotFound: .* is a full id/],
  ["an unknown member", "batches/b|1", [missing], undefined, /^NotFound: .* is a full id/],
  ["a hidden full id", "|bo|1", [forbidden], undefined, /^AccessDenied: .* is a full id/],
  ["a success", "a|1", [found("a|1", 7), gone, found("a|1", 7)], "7,a%7C1", /^IdReused: .* it has ended/],
  ["a full id after a lost answer", "a|1", [found("a|1", 7), "close", gone, found("a|1", 8)], "7,a%7C1"],
];
for (const [name, id, answers, header, error] of replacements) {
  test(`replace with ${name}`, async (t) => {
    const { url, requests } = await intake(t, [...answers]);
    const call = new Client("f", { url }).submit(1, { id, replace: true });
    await (error ? assert.rejects(call, error) : call);
    const last = requests.filter(({ path }) => path.endsWith("/jobs")).at(-1);
    assert.deepEqual([last && (last["workpulling-replace-job"] ?? "own"), requests.length], [header, answers.length]);
  });
}
