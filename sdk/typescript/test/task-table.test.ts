// Limits and failure tasks, against a scripted sidecar and under capture. test/sdk has a real flow.

import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempDisposableSync } from "node:fs";
import http from "node:http";
import { devNull, tmpdir } from "node:os";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { test, type TestContext } from "node:test";
import { setImmediate } from "node:timers/promises";
import { z } from "zod";
import { podFiles } from "../src/connection.js";
import { App, currentJob, Delay, Reject, type Task, worker } from "../src/index.js";
import { startsPerSecond } from "../src/task-table.js";
import { capture, runJob } from "../src/testing.js";
import { type Answer, intake, picker, recordWarnings, serve } from "./support.js";

/** Answers with the statuses in turn, and then with 204. Status 0 closes the connection. */
async function sidecar(t: TestContext, statuses: number[] = []) {
  const tables: unknown[] = [];
  const server = http.createServer((request, response) => {
    assert.equal(`${request.method ?? ""} ${request.url ?? ""}`, "PUT /tasks");
    void json(request).then((table) => {
      tables.push(table);
      const status = statuses.shift() ?? 204;
      if (status) response.writeHead(status).end("too many");
      else request.socket.destroy();
    });
  });
  const directory = mkdtempDisposableSync(join(tmpdir(), "wp"));
  process.env.WORKPULLING_WORKER_SOCKET = join(directory.path, "s");
  await once(server.listen(process.env.WORKPULLING_WORKER_SOCKET), "listening");
  t.after(() => {
    process.env.WORKPULLING_WORKER_SOCKET = devNull;
    server.close();
    directory.remove();
  });
  return tables;
}

const book = (input: { account: number; note?: string }) => input.account;
const schema = z.object({ account: z.number() });

test("a wrong limit is refused at definition", () => {
  const cases: [object[], RegExp][] = [
    [[0, -1, 1.5, true, "1", 2 ** 31].map((concurrency) => ({ concurrency })), /concurrency of task a must be/],
    [[2, "", "2", "0/s", "2/w", "1e3/s", `${"9".repeat(400)}/s`].map((rate) => ({ rate })), /cannot be read/],
    [[{ per: "account", rate: "1/s" }], /needs a concurrency/],
    [["acount", "", ["account"]].map((per) => ({ concurrency: 1, per, schema })), /must name a member/],
    [[{ concurrency: 1, per: "account", schema: z.number() }], /must name a member/],
  ];
  for (const [wrong, message] of cases) {
    for (const options of wrong) assert.throws(() => new App("f").task("a", book, options), message);
  }
});

test("types refuse a per or a failure task that does not fit, and doubt refuses nothing", () => {
  const app = new App("f");
  // @ts-expect-error -- no such member
  app.task("a", book, { concurrency: 1, per: "acount" });
  // @ts-expect-error -- the function may have a default for it
  app.task("b", book, { concurrency: 1, per: "note" });
  // @ts-expect-error -- the input has no members
  app.task("c", (text: string) => text, { concurrency: 1, per: "length" });
  const ofText = app.task("d", ({ account }: { account: string }) => account);
  // @ts-expect-error -- its account is a string
  app.task("e", book, { onFailure: ofText });
  const ofNothing = app.task("f", () => 1);
  app.task("g", book, { onFailure: ofNothing });
  const withDate = z.object({ account: z.number(), at: z.coerce.date() });
  app.task("h", ({ at }) => at.getTime(), { schema: withDate, concurrency: 1, per: "account" });
  assert.doesNotThrow(() =>
    app.task("i", (input) => input, { schema: z.looseObject({}), concurrency: 1, per: "x" as never }),
  );
});

test("a rate is its count over its unit, or is refused", () => {
  const pick = picker(1);
  const units = { "s sec second": 1, "m min minute": 60, "h hour": 3600, "d day": 86400 };
  for (const [names, seconds] of Object.entries(units)) {
    for (let round = 1; round < 100; round++) {
      const count = (round * pick([1, 37, 9973])) / pick([1, 8, 1000]);
      const text = `${count}/${pick(names.split(" "))}`;
      assert.equal(startsPerSecond("a", text), count / seconds);
      const place = round % (text.length + 1);
      const spoiled = text.slice(0, place) + pick(" -+/,xS\n".split("")) + text.slice(place);
      assert.throws(() => startsPerSecond("a", spoiled), /cannot be read/, spoiled);
    }
  }
});

test("a failure task is a plain task of the same App that takes the input", () => {
  const app = new App("f");
  for (const onFailure of [book, "book", null, new App("f").task("book", book)]) {
    assert.throws(() => app.task("a", book, { onFailure } as object), /task of the same App/);
  }
  const mark = app.task("mark", book, { schema });
  assert.throws(() => app.task("a", book, { onFailure: mark.options({ delay: 1 }) }), /takes no options/);
  const options = { schema: z.object({}), onFailure: mark } as object;
  assert.throws(() => app.task("a", book, options), /make its member account optional/);
});

test("a schema's default for per is sent", async () => {
  const withDefaults = z.object({ account: z.number().default(7), cents: z.number().default(0) });
  const task = new App("f").task("a", book, { schema: withDefaults, concurrency: 1, per: "account" });
  using jobs = capture();
  await task.submit({} as never);
  await task.submit({ account: 8 } as never);
  assert.deepEqual(
    jobs.submitted.map((job) => job.payload),
    [{ account: 7 }, { account: 8 }],
  );
});

test("parameters give way to many tasks", async (t) => {
  const tables = await sidecar(t);
  const schema = z.object({ account: z.number() });
  const names = Array.from({ length: 1000 }, (_, i) => `task${i}`);
  for (const count of [1, names.length]) {
    const app = new App("f");
    for (const name of names.slice(0, count)) app.task(name, () => 1, { schema });
    await app.start();
  }
  assert.deepEqual(tables, [
    { tasks: [{ name: "task0", parameters: { required: ["account"], optional: [], others: true } }], others: false },
    { tasks: names.map((name) => ({ name })), others: false },
  ]);
});

test("all tasks are announced after startup, and after a change", async (t) => {
  const tables = await sidecar(t);
  const app: App = new App("f", { startup: () => app.task("locate", () => 1, { rate: "30/m" }) });
  app.task("book", book, { concurrency: 1, per: "account", onFailure: app.task("mark", book) });
  await app.start();
  app.task("late", () => 1);
  const post = await serve(t, app);
  for (let i = 0; i < 2; i++) assert.equal((await post({ "ce-type": "late" }, "{}")).status, 200);
  await worker(() => 1).start();

  const tasks = [
    { name: "mark" },
    { name: "book", concurrency: 1, per: "account", onFailure: "mark" },
    { name: "locate", startsPerSecond: 0.5 },
  ];
  assert.deepEqual(tables, [
    { tasks, others: false },
    { tasks: [...tasks, { name: "late" }], others: false },
    { tasks: [], others: true },
  ]);
});

test("an app without a socket announces at its first job", async (t) => {
  delete process.env.WORKPULLING_WORKER_SOCKET;
  t.after(() => (process.env.WORKPULLING_WORKER_SOCKET = devNull));
  t.mock.property(podFiles, "workerSocket", `${import.meta.dirname}/missing.sock`);
  const app = new App("f");
  app.task("plain", () => 1);
  app.task("book", book, { concurrency: 1 });
  await app.start();
  const { url, requests } = await intake(t, [[204]]);
  const post = await serve(t, app);
  const headers = { "ce-type": "plain", "workpulling-job-url": `${url}/job` };
  for (let i = 0; i < 2; i++) assert.equal((await post(headers, "{}")).status, 200);
  const table = { tasks: [{ name: "plain" }, { name: "book", concurrency: 1 }], others: false };
  assert.deepEqual(
    requests.map(({ path, body }) => [path, body]),
    [["/job/tasks", JSON.stringify(table)]],
  );
});

test("only a refusal stops the start", async (t) => {
  const logged = recordWarnings(t);
  await sidecar(t, [404, 0, 400]);
  await new App("f").start();
  await new App("f").start();
  assert.deepEqual(logged(), []);
  await assert.rejects(new App("f").start(), { name: "ConfigurationError", message: /refuses the tasks: too many/ });
});

for (const status of [204, 405, 400, 0]) {
  for (const option of ["concurrency", "rate", "onFailure"] as const) {
    test(`a job without its ${option} is delayed, and the sidecar answers ${status}`, async (t) => {
      const logged = recordWarnings(t);
      const tables = await sidecar(t);
      const answer: Answer = status ? [status] : "close";
      const { url, requests } = await intake(t, [answer, answer]);
      const app = new App("f");
      const values = { concurrency: 1, rate: "1/s", onFailure: app.task("b", () => 1) };
      let ran = 0;
      app.task("a", () => ++ran, { [option]: values[option] });
      const post = await serve(t, app);
      for (let i = 0; i < 2; i++) {
        const { status: answered, headers } = await post({ "ce-type": "a", "workpulling-job-url": `${url}/job` }, "{}");
        assert.deepEqual([answered, headers.get("retry-after")], [503, status === 204 ? "1" : "5"]);
        assert.match(headers.get("workpulling-reason") ?? "", /does not apply/);
      }
      assert.deepEqual(
        requests.map(({ path }) => path),
        ["/job/tasks", "/job/tasks"],
      );
      assert.deepEqual([ran, tables.length, logged().length], [0, 1, status === 204 ? 0 : 1]);
      assert.equal(await (await post({ "ce-type": "a", "workpulling-limited": "true" }, "{}")).json(), 1);
    });
  }
}

test("a task with one attempt runs only if its start is recorded, or cannot be", async (t) => {
  const logged = recordWarnings(t);
  const tables = await sidecar(t);
  const { url, requests } = await intake(t, [[204]]);
  const app = new App("f");
  app.task("a", () => 1, { attempts: 1 });
  const post = await serve(t, app);
  const statusWith = async (headers: object) => (await post({ "ce-type": "a", ...headers }, "{}")).status;
  assert.equal(await statusWith({ "x-workpulling-applied": "none", "workpulling-job-url": `${url}/job` }), 503);
  assert.deepEqual([requests.length, tables], [1, [{ tasks: [{ name: "a", attempts: 1 }], others: false }]]);
  assert.deepEqual([await statusWith({ "x-workpulling-applied": "attempts" }), logged().length], [200, 0]);
  assert.deepEqual([await statusWith({}), await statusWith({}), logged().length], [200, 200, 1]);
});

test("the helpers run a limited task, and announce nothing", async (t) => {
  const tables = await sidecar(t);
  const task = new App("f").task("a", () => currentJob()?.failure ?? "none", { concurrency: 1, rate: "1/d" });
  const failure = { id: "x", reason: "why" };
  assert.equal((await runJob(task, undefined)).result, "none");
  assert.deepEqual((await runJob(task, undefined, { failure })).result, failure);
  assert.deepEqual(tables, []);
});

function failingApp(t: TestContext, error: Error) {
  t.mock.method(console, "error", () => undefined);
  const app = new App("f");
  const marked: unknown[] = [];
  const note = (n: number) => {
    marked.push([n, currentJob()?.key, currentJob()?.failure]);
    throw new Reject("it triggers no further job");
  };
  const mark = app.task("mark", note, { onFailure: app.task("never", () => marked.push("twice")) });
  const failOnce = (n: number) => (currentJob()?.attempt === 1 ? Promise.reject(error) : n);
  return { app, marked, load: app.task("load", failOnce, { onFailure: mark }) };
}

for (const error of [new Error("no café"), new Reject("no café")]) {
  test(`a captured failure task runs before the ${error.name} is thrown`, async (t) => {
    const { app, marked, load } = failingApp(t, error);
    using jobs = capture(app);
    const { id } = await load.submit(7, { key: "k" });
    await assert.rejects(jobs.run(), error);
    assert.deepEqual(await jobs.run(), []);
    assert.deepEqual(marked, [[7, "k", { id, reason: `${error.name}: no café` }]]);
  });
}

test("a retry withdraws the captured failure job", async (t) => {
  const { app, marked, load } = failingApp(t, new Error());
  using jobs = capture(app);
  await load.submit(7);
  for (const state of ["failed", "succeeded"]) assert.equal((await jobs.submitted[0]?.run())?.state, state);
  assert.deepEqual([await jobs.run(), marked], [[], []]);
});

for (const route of ["redrive", "newer call", "replacement"]) {
  test(`later work cancels a captured failure job: ${route}`, async (t) => {
    t.mock.method(console, "error", () => undefined);
    const app = new App("f");
    const seen: string[] = [];
    const write = (body: string) => {
      if (seen.push(body) === 1) throw new Reject("the index is down");
    };
    const index = app.task("index", write, { onFailure: app.task("mark", () => seen.push("failure")) });
    using jobs = capture(app, { throwErrors: false });
    const older = await index.submit("draft", route === "newer call" ? { unique: "7" } : { id: "7" });
    await jobs.submitted[0]?.run();
    if (route === "redrive") await older.retry();
    else await index.submit("final", route === "newer call" ? { unique: "7" } : { id: "7", replace: true });
    if (route === "newer call") assert.equal((await older.status()).state, "cancelled");
    await jobs.run();
    assert.deepEqual(seen, ["draft", route === "redrive" ? "draft" : "final"]);
  });
}

test("captured unique calls merge within a key, and keep the higher priority", async () => {
  const app = new App("f");
  const report = app.task("report", (month: number) => month);
  using jobs = capture(app);
  await report.submit(1, { unique: "monthly", key: "a", priority: "high" });
  await report.submit(1, { unique: "monthly", key: "b", priority: "low" });
  await report.submit(1, { unique: "monthly", key: "a", priority: "low" });
  assert.deepEqual(
    jobs.submitted.map((job) => job.options.priority),
    ["high", "low"],
  );
});

for (const [error, attempts] of [
  [new Error(), 2],
  [new Delay(), 1],
  [new Error(), 1],
  [new Reject("no"), 2],
] as const) {
  test(`a captured unique job yields to a newer one: ${error.name} with ${attempts} attempts`, async (t) => {
    t.mock.method(console, "error", () => undefined);
    const app = new App("f");
    const seen: string[] = [];
    const write = async (body: string) => {
      seen.push(body);
      if (body !== "draft") return;
      await index.submit("final", { unique: "7" });
      throw error;
    };
    const index: Task<string> = app.task("index", write, {
      attempts,
      onFailure: app.task("mark", () => seen.push("failure")),
    });
    using jobs = capture(app, { throwErrors: false });
    const older = await index.submit("draft", { unique: "7" });
    await jobs.run();
    await assert.rejects(older.result(), { name: "JobCancelled" });
    assert.deepEqual(seen, ["draft", "final"]);
  });
}

for (const [limits, unique, want] of [
  [{}, false, [0, 1, 0, 1, 0, 1]],
  [{ concurrency: 3 }, false, [0, 1, 0]],
  [{ concurrency: 2, per: "account" }, false, [0, 1, 0, 1]],
  [{}, true, [0, 1]],
] as const) {
  test(`captured jobs that run together keep ${JSON.stringify({ ...limits, unique })}`, async () => {
    const app = new App("f");
    const gate = Promise.withResolvers<undefined>();
    const started: number[] = [];
    const hold = ({ account }: { account: number }) => {
      started.push(account);
      return gate.promise;
    };
    const work = app.task("work", hold, limits);
    using jobs = capture(app);
    const runs = [];
    for (let number = 0; number < 6; number++) {
      await work.submit({ account: number % 2 }, { unique });
      runs.push(jobs.submitted.at(-1)?.run());
      await setImmediate();
    }
    assert.deepEqual(started, want);
    gate.resolve(undefined);
    for (const run of runs) assert.equal((await run)?.state, "succeeded");
  });
}

test("a captured job that waits for its own limit fails", async (t) => {
  t.mock.method(console, "error", () => undefined);
  const app = new App("f", { allowWaitInJob: true });
  const descend = async (depth: number): Promise<unknown> => depth && (await nest.submit(depth - 1)).result();
  const nest: Task<number> = app.task("nest", descend, { concurrency: 2 });
  using jobs = capture(app);
  assert.equal(await (await nest.submit(1)).result(), 0);
  await (await nest.submit(2)).wait();
  assert.equal(jobs.submitted[3]?.outcome?.error?.name, "NotFinished");
});
