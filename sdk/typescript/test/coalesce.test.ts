import assert from "node:assert/strict";
import { test } from "node:test";
import { encode } from "../src/codec.js";
import { Connection, type Request } from "../src/connection.js";
import { Flow } from "../src/flow.js";
import { App, Client, Delay } from "../src/index.js";
import { capture } from "../src/testing.js";
import { type Answer, intake, picker } from "./support.js";

const repeat: Answer = [200, {}, '{"id": "old", "new": false}'];
const stored: Answer = [201, {}, '{"id": "new", "new": true}'];
const found = (fields = {}): Answer => [
  200,
  {},
  JSON.stringify({ id: "old", phase: "scheduled", attempts: 0, ...fields }),
];

test("coalesce refuses what contradicts it", async () => {
  const app = new App("f");
  const task = app.task("a", (number: number) => number).options({ coalesce: 5 });
  using jobs = capture(app);
  const periods = [0, -1, NaN, 86401, "5" as never].map((coalesce) => ({ coalesce }));
  const conflicts = [{ id: "a" }, { delay: 0 }, { notBefore: new Date() }, { replace: true }, { expires: 5 }];
  for (const options of [...periods, ...conflicts]) await assert.rejects(task.submit(1, options), /coalesce/);
  assert.throws(() => task.map([1]), /map cannot coalesce/);
  assert.throws(() => app.client.map([1], { coalesce: 5 } as object), /map cannot coalesce/);
  assert.deepEqual(jobs.submitted, []);
});

test("only a scheduled and untried job is shared", async (t) => {
  t.mock.method(Date, "now", () => 11_500);
  const notBefore = "2027-01-01T14:40:36.501359547Z";
  const signs = [
    { phase: "runnable" },
    { attempts: 1 },
    { history: [{}] },
    { lastFailure: {} },
    { nextTry: notBefore },
    { notBefore, nextTry: "2027-01-01T14:40:37.501Z" },
    { worker: "w" },
    { progress: {} },
  ];
  const cases: [Answer[], string][] = [
    [[stored], "0 new"],
    [[repeat, found()], "0 old"],
    [[repeat, found({ notBefore, nextTry: "2027-01-01T14:40:36.501Z" })], "0 old"],
    [[[422], found()], "0 old"],
    ...signs.map((sign): [Answer[], string] => [[repeat, found(sign), stored], "0,1 new"]),
    [[...signs.slice(0, 4).flatMap((sign) => [repeat, found(sign)]), stored], "0,1,2,3,random new"],
    [[repeat, [503], stored], "0,random new"],
    [[repeat, "close", stored], "0,random new"],
  ];
  for (const [answers, want] of cases) {
    const { url, requests } = await intake(t, answers);
    const { id } = await new Client("f", { url }).submit(1, { coalesce: 5 });
    const posts = requests.filter((request) => request["workpulling-delay"] === "3.500s");
    const suffixes = posts.map((post) => /^coalesce-\w+-(\d)$/.exec(String(post["idempotency-key"]))?.[1] ?? "random");
    assert.equal(`${suffixes.join()} ${id}`, want);
  }
});

test("timeout covers all requests of a call", async (t) => {
  let milliseconds = 0;
  const limits: unknown[] = [];
  t.mock.method(performance, "now", () => milliseconds);
  t.mock.method(Connection.prototype, "send", ({ limit }: Request) => {
    milliseconds += 1000;
    limits.push(limit);
    return Promise.resolve({ status: 200, ...encode({ id: "a", new: limits.length === 3 }) });
  });
  await new Client("f").submit(1, { coalesce: 5, timeout: 9 });
  assert.deepEqual(limits, [9, 4, 7]);
});

test("a run starts after every call, with skewed clocks and lost answers", async (t) => {
  const pick = picker(65);
  const starts = new Map<string, number>();
  let time = 1e6;
  let skew = 0;
  t.mock.method(Date, "now", () => time + skew);
  t.mock.method(Flow.prototype, "pause", () => 0);
  function answer({ method, path, headers = {} }: Request) {
    const id = headers["idempotency-key"] ?? path.slice("jobs/".length);
    const start = starts.get(id);
    if (start === undefined) starts.set(id, time + 1000 * parseFloat(headers["workpulling-delay"] ?? ""));
    if (method === "POST") return { id, state: "stored", new: start === undefined };
    const started = [{ phase: "running" }, { phase: undefined }, { attempts: 1 }, { history: [{}] }];
    return { id, phase: "scheduled", attempts: 0, ...(time >= Number(start) && pick(started)) };
  }
  t.mock.method(Connection.prototype, "send", async (request: Request) => {
    const lost = await Promise.resolve(pick(["request", "answer", ...Array<string>(15).fill("nothing")]));
    time += pick([1, 5, 20, 300]);
    const body = lost === "request" ? undefined : answer(request);
    if (lost !== "nothing") throw new Error("lost");
    return { status: 200, ...encode(body) };
  });
  const client = new Client("f");
  const calls = 600;
  for (let call = 0; call < calls; call++) {
    const began = time;
    skew = pick([0, 40, -900, -7000, 12_000]);
    const { id } = await client.submit(7, { coalesce: 5 });
    assert.ok(Number(starts.get(id)) > began, `call ${call} with a skew of ${skew} ms`);
  }
  assert.ok(starts.size < calls / 2, `${starts.size} jobs`);
});

test("in a capture, equal calls share a job until it has run", async (t) => {
  t.mock.timers.enable();
  const app = new App("f");
  const task = app.task<object>("a", () => new Delay()).options({ coalesce: 5 });
  using jobs = capture(app);
  for (let round = 1; round <= 6; round++) {
    const { id } = await task.submit({ list: [{ a: 1, b: 2 }] });
    t.mock.timers.tick(60_000);
    assert.equal((await task.submit({ list: [{ b: 2, a: 1 }] }, { timeout: 9 })).id, id);
    assert.equal((await jobs.run()).length, round);
  }
  assert.deepEqual(jobs.submitted[0]?.options, { coalesce: 5 });
  const variants = [{}, { key: "k" }, { type: "t" }, { batch: "b" }, { expires: 9 }, { coalesce: 6 }];
  for (const options of variants) {
    for (const payload of [1, "1", 2]) await app.client.submit(payload, { coalesce: 5, ...options });
  }
  assert.equal(jobs.submitted.length, 6 + 3 * variants.length);
});
