// Counts and lists, against a scripted intake.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "../src/index.js";
import { type Answer, intake } from "./support.js";

test("jobs reads pages on demand, and past an empty one", async (t) => {
  const noon = new Date("2030-01-02T12:00:00Z");
  t.mock.method(Date, "now", () => noon.getTime() + 60_000);
  const summary = { type: "send", worker: "w", endedAt: "2030-01-02T12:00:00.000000001Z", durationSeconds: 1.5 };
  const pages = [{ items: [{ id: "a" }], next: 4 }, { items: [], next: 9 }, { items: [summary] }];
  for (const since of [noon, 60]) {
    const { url, requests } = await intake(
      t,
      pages.map((page): Answer => [200, {}, JSON.stringify(page)]),
    );
    const seen = [];
    for await (const job of new Client("f", { url }).jobs({ type: "a&b", key: undefined, since })) {
      seen.push([requests.length, job.type, job.worker, job.endedAt, job.duration]);
    }
    assert.deepEqual(seen, [
      [1, undefined, undefined, undefined, undefined],
      [3, "send", "w", noon, 1.5],
    ]);
    assert.equal(
      requests[2]?.path,
      "/v1/flows/f/jobs?type=a%26b&since=2030-01-02T12%3A00%3A00.000Z&limit=1000&after=9",
    );
  }
});

test("a refusal names the remedy", async (t) => {
  for (const [call, status, body, name, message] of [
    ["counts", 403, { type: "forbidden" }, "AccessDenied", /workpulling connect f/],
    ["jobs", 403, { type: "forbidden" }, "AccessDenied", /workpulling connect f/],
    ["jobs", 400, { detail: 'the parameter "since" is not one of [key]' }, "InvalidRequest", /upgrade the flow/],
    ["jobs", 400, { detail: "no such state" }, "InvalidRequest", /^no such state$/],
    ["counts", 200, { state: "Loading" }, "Unavailable", /Loading; try again/],
  ] as const) {
    const client = new Client("f", { url: (await intake(t, [[status, {}, JSON.stringify(body)]])).url });
    await assert.rejects(call === "counts" ? client.counts() : client.jobs().next(), { name, message });
  }
});

test("retryJobs adds up the pages, and then reports foreign jobs", async (t) => {
  const pages = (forbidden: number): Answer[] => [
    [200, {}, JSON.stringify({ retried: 2, forbidden, next: 4 })],
    [200, {}, JSON.stringify({ retried: 1, forbidden: 0 })],
  ];
  const { url, requests } = await intake(t, [...pages(0), ...pages(5)]);
  const client = new Client("f", { url });
  assert.equal(await client.retryJobs({ state: "retrying", type: "a&b" }), 3);
  assert.equal(requests[1]?.path, "/v1/flows/f/retries?state=retrying&type=a%26b&after=4");
  await assert.rejects(client.retryJobs({ state: "failed" }), {
    name: "AccessDenied",
    message: /retried 3 of the jobs, but not 5 from schedules or other accounts/,
  });
});

test("a filter that would select other jobs throws", async (t) => {
  const { url, requests } = await intake(t, []);
  const client = new Client("f", { url });
  const refusal = { name: "TypeError", message: /must be a/ };
  for (const filter of [{ type: () => 0 }, { since: Date.now() / 1000 }, { since: "1h" }] as object[]) {
    await assert.rejects(client.retryJobs({ state: "failed", ...filter }), refusal);
    await assert.rejects(client.jobs(filter).next(), refusal);
  }
  assert.equal(requests.length, 0);
});

test("a job has one word for its state", async (t) => {
  for (const [job, ...want] of [
    [{ state: "stored", phase: "scheduled" }, "scheduled", false],
    [{ state: "stored", phase: "scheduled", attempts: 1 }, "retrying", false],
    [{ state: "stored", phase: "runnable", lastFailure: { reason: "in an outage" } }, "retrying", false],
    [{ state: "stored", phase: "running", attempts: 1 }, "running", false],
    [{ state: "confirmed", attempts: 1 }, "succeeded", true],
    [{ state: "dead-lettered", attempts: 1 }, "failed", true],
    [{ state: "dropped" }, "dropped", true],
  ] as const) {
    const { url } = await intake(t, [[200, {}, JSON.stringify({ id: "a", attempts: 0, ...job })]]);
    const { state, finished } = await new Client("f", { url }).job("a").status();
    assert.deepEqual([state, finished], want);
  }
});
