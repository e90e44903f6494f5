import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { test } from "node:test";
import * as otherCopy from "workpulling";
import { z } from "zod";
import { App, type AppOptions, Client, currentJob, Delay, Reject, type Task } from "../src/index.js";
import { capture, runJob } from "../src/testing.js";
import { intake } from "./support.js";

console.error = () => undefined;

function shop(options: AppOptions = {}) {
  const app = new App("shop", options);
  const ran: string[] = [];
  const double = app.task("double", (number: number) => {
    if (number < 0) throw new Reject("negative");
    ran.push(`double ${number}`);
    return 2 * number;
  });
  const parent = app.task("parent", async (number: number) => {
    await double.submit(number, { delay: 60 });
    ran.push(`parent ${number}`);
  });
  return { app, ran, double, parent };
}

test("a capture records every client until it is closed", async (t) => {
  const { url, requests } = await intake(t);
  const app = new App("shop", { url });
  const year = app.task("year", (date) => date.getUTCFullYear(), { schema: z.coerce.date() });
  using jobs = capture(app);
  await year.options({ key: "k" }).submit(new Date(0), { id: "ä/?" });
  const foreign = await new otherCopy.Client("mail", { url }).submit("hi", { type: "send" });
  assert.deepEqual(
    jobs.submitted.map((job) => [job.id, job.flow, job.type, job.payload, job.options]),
    [
      ["ä/?", "shop", "year", "1970-01-01T00:00:00.000Z", { key: "k", id: "ä/?" }],
      [foreign.id, "mail", "send", "hi", { type: "send" }],
    ],
  );
  assert.equal(await year.job("ä/?").result(), 1970);
  assert.deepEqual(await jobs.run(), []);
  await app.client.submit({}, { type: "misspelt" });
  await assert.rejects(jobs.run(), /no task/);
  await assert.rejects(foreign.result(), /pass the App of flow mail to capture/);
  jobs.close();
  await year.submit(new Date(0));
  assert.equal(requests.length, 1);
  assert.throws(() => capture([app, new App("shop")]), /two Apps/);
  assert.throws(() => capture(year as never), /pass an App/);
});

for (const eager of [false, true]) {
  test(`jobs run in order, and their errors are thrown, with eager ${String(eager)}`, async () => {
    const { app, ran, parent } = shop();
    using jobs = capture(app, { eager });
    for (const number of [1, 2]) await parent.submit(number);
    assert.equal((await jobs.run()).length, eager ? 0 : 4);
    assert.equal(ran.join(), eager ? "parent 1,double 1,parent 2,double 2" : "parent 1,parent 2,double 1,double 2");
    await assert.rejects(
      parent.submit(-1).then(() => jobs.run()),
      Reject,
    );

    const endless: Task<void> = app.task("endless", () => endless.submit());
    await assert.rejects(
      endless.submit().then(() => jobs.run()),
      /task endless continues a chain of 1000 jobs/,
    );

    using lenient = capture(app, { eager, throwErrors: false });
    await parent.submit(-1).then(() => lenient.run());
    assert.equal(lenient.submitted.map((job) => job.outcome?.state).join(), "succeeded,rejected");
  });
}

test("each wait or run is one attempt, with the last checkpoint", async () => {
  const app = new App("f");
  const steps = app.task("steps", async () => {
    const job = currentJob() ?? assert.fail();
    await job.saveCheckpoint(Number(job.checkpoint ?? 0) + 1);
    if (Number(job.checkpoint) <= 3) throw new Delay(60);
    if (job.attempt === 1) throw new Error("bruised");
    return [job.attempt, job.checkpoint];
  });
  using jobs = capture(app);
  const handle = await steps.submit();
  assert.equal((await jobs.run()).length, 1);
  await assert.rejects(handle.wait(), { name: "NotFinished" });
  await assert.rejects(handle.result(), { name: "NotFinished" });
  await assert.rejects(handle.result(), { name: "JobFailed", message: /bruised/ });
  assert.equal((await jobs.submitted[0]?.run())?.state, "succeeded");
  assert.deepEqual(await handle.result(), [2, 5]);
  await assert.rejects((await app.task("big", () => 1n).submit()).result(), { name: "ResultUnavailable" });
});

test("ids, cancellations, counts and lists work as in a flow", async () => {
  const { app, ran, double } = shop();
  using jobs = capture(app);
  for (const replace of [false, false, true]) await double.submit(1, { id: "a", replace });
  assert.equal(jobs.submitted.length, 1);
  await assert.rejects(double.submit(2, { id: "a" }), { name: "IdReused" });
  const replaced = await double.submit(2, { id: "a", replace: true, delay: 5, key: "ä" });
  const cancelled = await double.submit(3);
  assert.deepEqual(await app.client.counts(), { scheduled: 1, blocked: 0, runnable: 1, running: 0, deadLetters: 0 });
  for (const filter of [{ key: "ä" }, { state: "scheduled", type: "double", since: 60 }] as const) {
    assert.deepEqual(await Array.fromAsync(app.client.jobs(filter)), [await replaced.status()]);
  }
  assert.equal(await cancelled.cancel(), true);
  await jobs.run();
  assert.deepEqual(ran, ["double 2"]);
  assert.equal(await replaced.cancel(), false);
  assert.deepEqual(await Array.fromAsync(app.client.jobs({ state: "succeeded" })), [await replaced.status()]);
  await assert.rejects(cancelled.result(), { name: "JobCancelled" });
  await assert.rejects(double.job("b").status(), { name: "NotFound" });
  const quit = app.task("quit", async () => {
    await app.client.job("quit").cancel();
    currentJob()?.signal.throwIfAborted();
  });
  assert.equal((await (await quit.submit(undefined, { id: "quit" })).wait()).state, "cancelled");
});

test("maps, batches and many waits need no timers, and tasks keep the caller's context", async (t) => {
  t.mock.timers.enable();
  const { app, double } = shop();
  using jobs = capture(app);
  assert.match((await Array.fromAsync(double.map([1, -1, 3], { batch: "b" }))).join(), /^2,JobFailed: .*negative,6$/);
  assert.deepEqual(jobs.submitted[0]?.options, { batch: "b" });
  await double.submit(4, { batch: "b" });
  await app.client.closeBatch("b");
  assert.match(String((await Array.fromAsync(app.client.batchResults("b")))[3]), /NotFinished/);

  const storage = new AsyncLocalStorage<number>();
  const read = app.task("read", () =>
    currentJob()
      ?.progress(1)
      .then(() => storage.getStore()),
  );
  const numbers = [...Array(150).keys()];
  const results = numbers.map((number) => storage.run(number, async () => (await read.submit()).result()));
  assert.deepEqual(await Promise.all(results), numbers);
});

test("concurrent waits share an attempt, and a wait that cannot end throws", async () => {
  const { app, ran, double } = shop({ allowWaitInJob: true });
  const early: App = new App("early", { startup: async () => (await early.task("a", () => 1).submit()).wait() });
  using jobs = capture([app, early]);
  const handle = await double.submit(1);
  await Promise.all([handle.wait(), handle.result(), jobs.run()]);
  assert.equal(ran.length, 1);
  await app.task("self", () => app.client.job("self").wait()).submit(undefined, { id: "self" });
  await assert.rejects(jobs.run(), /waits for its own end/);
  await assert.rejects(early.start(), /before startup has returned/);
});

test("runJob alone captures only clients without an address", async (t) => {
  const { app, parent, double } = shop({ allowWaitInJob: true });
  const outcomes = await Promise.all([1, 2].map((number) => runJob(parent, number)));
  assert.deepEqual(
    outcomes.map(({ submitted }) => submitted.map((job) => job.payload)),
    [[1], [2]],
  );
  assert.equal((await outcomes[1]?.submitted[0]?.run())?.result, 4);
  const waiting = app.task("waiting", async (number: number) => (await double.submit(number)).result());
  assert.equal((await runJob(waiting, 3)).result, 6);

  const { url, requests } = await intake(t);
  const forward = app.task("forward", (options: object) => new Client("f", { ...options, retryFor: 0 }).submit(1));
  assert.deepEqual((await runJob(forward, { url })).submitted, []);
  process.env.WORKPULLING_INTAKE_SOCKET = `${import.meta.dirname}/missing.sock`;
  t.after(() => delete process.env.WORKPULLING_INTAKE_SOCKET);
  assert.match(String((await runJob(forward, {})).error), /missing\.sock/);
  using jobs = capture(app);
  assert.deepEqual((await runJob(forward, { url })).submitted, [jobs.submitted[0]]);
  assert.equal(requests.length, 1);
});
