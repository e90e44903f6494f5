// The declaration of a task's limits, against a scripted sidecar. test/sdk has a real one.

import assert from "node:assert/strict";
import http from "node:http";
import { text } from "node:stream/consumers";
import { test, type TestContext } from "node:test";
import { App, currentJob, type TaskOptions } from "../src/index.js";
import { runJob } from "../src/testing.js";
import { listen, recordWarnings, serve } from "./support.js";

/** Serves an app beside a sidecar that gives each declaration the same answer. Status 0 closes the connection. */
async function start(t: TestContext, app: App, status: number, body: string) {
  const declared: unknown[] = [];
  const server = http.createServer((request, response) => {
    if (request.method !== "PUT" || request.url !== "/limits") return;
    void text(request).then((limits) => {
      declared.push(JSON.parse(limits));
      if (status) response.writeHead(status).end(body);
      else request.socket.destroy();
    });
  });
  const url = `http://${await listen(t, server)}`;
  const post = await serve(t, app);
  return { declared, deliver: (type: string) => post({ "ce-type": type, "workpulling-job-url": url }, "{}") };
}

test("a wrong limit is refused at definition", () => {
  const wrong = { timeout: [0, -1, true, "30", NaN, 86401], backoff: [10, [1], [2, 1], [0, 1], [1, null]] };
  for (const [name, values] of Object.entries(wrong)) {
    for (const value of values)
      assert.throws(() => new App("f").task("a", () => 1, { [name]: value }), new RegExp(`the ${name} of task a`));
  }
});

test("limits are declared before the hook", async (t) => {
  const seen: number[] = [];
  const app = new App("f", {
    around: (_, next) => {
      seen.push(declared.length);
      return next();
    },
  });
  app.task("plain", () => 1);
  app.task("limited", () => 1, { attempts: 3, timeout: 0.5, backoff: [10, 600] });
  const { declared, deliver } = await start(t, app, 200, "{}");
  for (const type of ["plain", "limited"]) await deliver(type);
  assert.deepEqual(seen, [0, 1]);
  assert.deepEqual(declared, [
    { maxAttempts: 3, timeoutSeconds: 0.5, initialBackoffSeconds: 10, maxBackoffSeconds: 600 },
  ]);
});

const answers: [status: number, body: string, limits: TaskOptions, requests: number, runs: number, log: RegExp][] = [
  [200, '{"warning": "raise it"}', { timeout: 3 }, 3, 3, /^.*task a: raise it\n.*task b: raise it$/],
  [404, "", { attempts: 3 }, 3, 0, /^$/],
  [410, "", { timeout: 3 }, 3, 0, /^$/],
  [400, "wrong", { timeout: 3 }, 3, 0, /^$/],
  [0, "", { timeout: 3 }, 3, 0, /^$/],
];
for (const [status, body, limits, requests, runs, log] of answers) {
  test(`the sidecar answers ${status} to ${JSON.stringify(limits)}`, async (t) => {
    const logged = recordWarnings(t);
    const app = new App("f");
    let ran = 0;
    for (const name of "ab") app.task(name, () => ++ran, limits);
    const { declared, deliver } = await start(t, app, status, body);
    const refusal = status === 410 ? 500 : 503;
    for (const name of "aab") assert.equal((await deliver(name)).status, runs ? 200 : refusal);
    assert.deepEqual([declared.length, ran], [requests, runs]);
    assert.match(logged().join("\n"), log);
  });
}

test("the last attempt is the flow's or the task's", async (t) => {
  for (const [attempts, lastAttempt, want] of [
    [undefined, false, false],
    [undefined, true, true],
    [3, false, false],
    [3, true, true],
    [2, false, true],
    [1, false, true],
  ] as const) {
    const app = new App("f");
    const task = app.task("a", () => currentJob()?.lastAttempt, { attempts });
    assert.equal((await runJob(task, undefined, { attempt: 2, lastAttempt })).result, want);
    const post = await serve(t, app);
    const headers = {
      "ce-type": "a",
      "ce-workpullingattempt": "2",
      ...(lastAttempt && { "x-workpulling-last-attempt": "true" }),
    };
    assert.equal(await (await post(headers, "{}")).json(), want);
  }
});
