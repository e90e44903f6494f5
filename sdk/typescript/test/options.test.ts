import assert from "node:assert/strict";
import { test } from "node:test";
import { App, batchedWorker, Client, verifyCallback, worker } from "../src/index.js";
import { runJob } from "../src/testing.js";
import { intake } from "./support.js";

console.error = () => undefined;

test("every call refuses jobId and its options in snake case", async (t) => {
  const { url, requests } = await intake(t);
  const client = new Client("f", { url });
  const app = new App("f", { url });
  const task = app.task("task", (number: number) => number);
  async function progress(options: object) {
    const reporting = worker((_, job) => job.progress(1, "", options));
    const { error } = await runJob(reporting, 1);
    if (error) throw error;
  }
  const calls: [(options: object) => unknown, string?][] = [
    [(options) => new Client("f", options), "retry_for"],
    [(options) => new App("f", options), "token_file"],
    [(options) => client.submit(1, options), "not_before"],
    [(options) => client.map([1], options), "content_type"],
    [(options) => task.submit(1, options), "not_before"],
    [(options) => task.map([1], options), "not_before"],
    [(options) => task.options(options), "not_before"],
    [(options) => batchedWorker(() => [], { maxSize: 1, ...options }), "max_wait"],
    [progress, "extend_timeout"],
    [(options) => app.task("other", () => 1, options)],
    [(options) => worker(() => 1, options)],
    [(options) => runJob(task, 1, options)],
    [(options) => client.closeBatch("b", options)],
    [(options) => client.batchResults("b", options).next()],
    [(options) => client.job("a").status(options)],
    [(options) => client.job("a").wait(options)],
    [(options) => client.job("a").result(options)],
    [(options) => client.job("a").cancel(options)],
    [(options) => verifyCallback("", {}, "", options)],
  ];
  for (const [call, snakeCase = "job_id"] of calls) {
    for (const name of ["jobId", snakeCase]) {
      const refusal = { name: "TypeError", message: new RegExp(`has no option "${name}"; `) };
      await assert.rejects(Promise.resolve({ [name]: 1 }).then(call), refusal);
    }
  }
  assert.equal(requests.length, 0);
});

test("a misspelt option is refused, unless it is undefined", async (t) => {
  const { url, requests } = await intake(t);
  const client = new Client("f", { url });
  const misspelt = { key: "k", dealy: 3 };
  await assert.rejects(client.submit(1, misspelt), { name: "TypeError", message: /no option "dealy"; .*delay/ });
  assert.equal(requests.length, 0);
  const unset = { key: "k", dealy: undefined };
  await client.submit(1, unset);
  assert.equal(requests.length, 1);
});
