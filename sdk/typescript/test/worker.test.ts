import assert from "node:assert/strict";
import { once } from "node:events";
import http, { createServer } from "node:http";
import { Readable } from "node:stream";
import { test } from "node:test";
import express from "express";
import * as otherCopy from "workpulling";
import { z } from "zod";
import { decodePayload, type DecodingOptions } from "../src/codec.js";
import { batchedWorker, currentJob, Delay, type Job, Reject, worker, type WorkerOptions } from "../src/index.js";
import { runJob } from "../src/testing.js";
import { intake, listen, picker, serve } from "./support.js";

const job = { "ce-workpullingmessageid": "a", "workpulling-job-url": "http://sidecar.invalid" };
const schema = z.object({ number: z.int() });
const decode = async (...given: Parameters<typeof decodePayload>) => await decodePayload(...given);
console.error = console.warn = () => undefined;

test("what a handler throws is the outcome", async (t) => {
  let thrown: unknown;
  const { listener } = worker(() => {
    throw thrown;
  });
  const url = `http://${await listen(t, createServer(listener))}`;
  const refusal = `${"a".repeat(600)} may not create workpullingflows/jobs of f; run workpulling connect f`;
  for (const [error, ...want] of [
    [new Error(refusal), 500, `Error: ${refusal}`, null],
    [new TypeError("fetch failed", { cause: new Error("no café") }), 500, "TypeError: fetch failed: no café", null],
    [new AggregateError([new Error("a"), new Error("b")]), 500, "AggregateError: a; b", null],
    [undefined, 500, "Error: undefined", null],
    [{ code: 7 }, 500, "Error: { code: 7 }", null],
    [new Reject("no address"), 422, "Reject: no address", null],
    [new otherCopy.Delay(7), 503, "Delay: 7 s", "7"],
    [new Delay(NaN), 503, "Delay: 1 s", "1"],
    [new Delay(3650 * 86400, "busy"), 503, "Delay: busy", "315360000"],
    [new Error("wrapped", { cause: new Reject("gone") }), 422, "Reject: gone", null],
    [new AggregateError([new Delay(5), new Error("", { cause: new Delay(9) })]), 503, "Delay: 9 s", "9"],
    [new AggregateError([new Delay(5), new Reject("gone")]), 422, "Reject: gone", null],
    [
      new AggregateError([new Reject("gone"), new Error("price")], "both"),
      500,
      "AggregateError: both: gone; price",
      null,
    ],
    [new AggregateError([], "none"), 500, "AggregateError: none", null],
  ]) {
    thrown = error;
    const response = await fetch(url, { method: "POST", headers: job });
    assert.deepEqual(
      [response.status, (await response.text()).split("\n")[0], response.headers.get("retry-after")],
      want,
    );
  }
  assert.equal((await fetch(url, { method: "POST", headers: { ...job, forwarded: "for=10.0.0.1" } })).status, 403);
  assert.equal((await fetch(url, { method: "POST" })).status, 400);
});

test("a delay beyond that of a submission is refused", () => {
  for (const seconds of [3650 * 86400 + 1, Infinity]) assert.throws(() => new Delay(seconds), /at most 3650 days/);
});

test("a checkpoint is saved, or rejects its job", async () => {
  const save = worker((bytes: number, job) => job.saveCheckpoint("x".repeat(bytes - '""'.length)));
  const outcomes = [await runJob(save, 1 << 20), await runJob(save, (1 << 20) + 1)];
  assert.deepEqual(
    outcomes.map(({ state, checkpoint }) => [state, checkpoint !== undefined]),
    [
      ["succeeded", true],
      ["rejected", false],
    ],
  );
});

test("a worker with a token takes jobs only with it, and no handler sees it", async (t) => {
  t.after(() => delete process.env.WORKPULLING_WORKER_TOKEN);
  for (const [variable, sent, want] of [
    ["secret", "secret", 200],
    ["secret", undefined, 403],
    ["secret", "", 403],
    ["secret", "secreT", 403],
    ["secret", "secrets", 403],
    ["", "secret", 200], // an app that was started outside the run
    ["", undefined, 200],
  ] as const) {
    process.env.WORKPULLING_WORKER_TOKEN = variable;
    const { listener } = worker((_, { headers }) => headers);
    for (const app of [listener, express().use(express.json()).all("/", listener)]) {
      const url = `http://${await listen(t, createServer(app))}`;
      const headers = sent === undefined ? job : { ...job, "workpulling-worker-token": sent };
      const response = await fetch(url, { method: "POST", headers });
      assert.equal(response.status, want, `${variable} and ${sent}`);
      assert.doesNotMatch(await response.text(), /secret/);
      assert.equal((await fetch(url)).status, 200, "a probe needs no token");
    }
  }
});

test("a success is uninterrupted unless the handler can have learnt of the attempt's end", async (t) => {
  const sidecar = createServer((_, response) => response.writeHead(410).end());
  const headers = { "workpulling-job-url": `http://${await listen(t, sidecar)}` };
  const ended = (job: Job) => new Promise<void>((onCancel) => Object.assign(job, { onCancel }));
  const cases: [(job: Job) => unknown, string | null][] = [
    [ended, "true"],
    [(job) => job.cancelled || ended(job), "true"],
    [(job) => job.signal.aborted, "true"], // it returns in time
    [(job) => job.signal.aborted || ended(job), null],
    [(job) => ended(job).then(() => job.cancelled), null],
    [(job) => ended(job).then(() => job.signal.aborted), null],
    [(job) => job.progress(1).catch(() => undefined), null],
    [(job) => job.saveCheckpoint(1).catch(() => undefined), null],
  ];
  for (const [handle, want] of cases) {
    const post = await serve(
      t,
      worker((_, job) => handle(job)),
    );
    const response = await post(headers);
    assert.deepEqual([response.ok, response.headers.get("workpulling-uninterrupted")], [true, want], String(handle));
  }

  const stopWithFirst = async (_: unknown[], jobs: Job[]) => {
    await once(jobs[0]?.signal ?? assert.fail(), "abort");
    return ["half", "half"];
  };
  const post = await serve(t, batchedWorker(stopWithFirst, { maxSize: 2, maxWait: 60 }));
  for (const response of await Promise.all([post(headers), post(headers)])) {
    assert.equal(response.headers.get("workpulling-uninterrupted"), null);
  }
});

test("any answer can ask for a fresh worker", async (t) => {
  let [asks, outcome]: [boolean, unknown] = [false, undefined];
  const handler = (_: unknown, { replaceWorker }: Job) => {
    if (asks) replaceWorker();
    if (outcome instanceof Error) throw outcome;
    return outcome;
  };
  const batched = batchedWorker((_, jobs) => jobs.map((job) => handler(_, job)), { maxSize: 1 });
  const outcomes = [undefined, "done", NaN, new Error(), new Reject(), new Delay()];
  for (const app of [worker(handler), batched]) {
    const url = `http://${await listen(t, createServer(app.listener))}`;
    for (asks of [true, false]) {
      const statuses = [];
      for (outcome of outcomes) {
        const response = await fetch(url, { method: "POST", headers: job });
        statuses.push(response.status);
        assert.equal(response.headers.get("workpulling-replace-worker"), asks ? "true" : null);
        assert.equal((await runJob(app, 1)).replaceWorker, asks || undefined);
      }
      assert.deepEqual(statuses, [204, 200, 204, 500, 422, 503]);
    }
  }
});

test("a result that cannot be written is omitted, and names no content", async (t) => {
  let value: unknown = { a: new Float32Array([0.5]), b: new Set([1]) };
  const returning = worker(() => value);
  assert.deepEqual((await runJob(returning, 1)).result, { a: [0.5], b: [1] });
  const post = await serve(t, returning);
  const circle = { parts: [{}] };
  circle.parts.push(circle);
  const throwing = {
    toJSON() {
      throw new Error("secret");
    },
  };
  const cases: [unknown, string][] = [
    [{ loss: 1, auc: NaN }, "non-finite number at result.auc"],
    [{ "ana@example.com": [1, 2n] }, "bigint at result[*][1]"],
    [new Map([["secret", 2]]), "Map at result"],
    [() => 1, "function at result"],
    [circle, "circular reference at result.parts[1]"],
    [[1, throwing], "Object at result[1]"],
    [{ request: Readable.from([]) }, "Readable at result.request"],
    [JSON.parse(`${'{"a":'.repeat(200)}1e999${"}".repeat(200)}`), `non-finite number at result${".a".repeat(200)}`],
  ];
  for (const [result, fault] of cases) {
    value = result;
    const response = await post({ "x-workpulling-flow": "f" });
    assert.deepEqual(
      [response.status, response.headers.get("workpulling-result-omitted")],
      [204, `JSON cannot hold the ${fault}`.slice(0, 200)],
    );
    const { state, error } = await runJob(returning, 1);
    assert.deepEqual([state, error?.name], ["succeeded", "ResultUnavailable"]);
  }
});

test("a result with unfinished work fails the job", async () => {
  function* generate() {
    yield 1;
  }
  for (const value of [generate(), Readable.from([]), [NaN, { a: Promise.resolve(1) }], new Error("returned")]) {
    const returning = worker(() => value);
    assert.equal((await runJob(returning, 1)).state, "failed");
  }
});

test("a failure's answer has the top of each stack, within what the flow stores", async (t) => {
  const limit = Error.stackTraceLimit;
  Error.stackTraceLimit = 100;
  t.after(() => (Error.stackTraceLimit = limit));
  const findCustomer = (message: string) => new RangeError(message);
  const down = (depth: number, make: () => Error): Error => (depth ? down(depth - 1, make) : make());
  function charge(message: string) {
    const cause = down(40, () => findCustomer(message));
    cause.cause = new Error(message, { cause });
    return cause.cause as Error;
  }
  const post = await serve(
    t,
    worker((message: string) => down(40, () => charge(message)), { as: "text" }),
  );
  for (const message of ["no customer", "ü€😀".repeat(1000)]) {
    const body = await (await post({}, message)).text();
    assert.ok(Buffer.byteLength(body) <= 1024 && !body.includes("\ufffd"), body);
    assert.match(body, /^Error: .*\n {2}at charge [^]*\ncaused by RangeError: .*\n {2}at findCustomer /);
  }
});

test("a hook runs around each job, and cannot lose its outcome", async () => {
  const handler = (number: number) => Number(1n / BigInt(number));
  const cases: [WorkerOptions["around"], string][] = [
    [(_, next) => next().then(() => undefined), "failed,succeeded 1"],
    [(_, next) => void next(), "failed,succeeded 1"],
    [(_, next) => next().catch(() => "swallowed"), "failed,succeeded 1"],
    [(_, next) => next().catch(() => Promise.reject(new Reject())), "rejected,succeeded 1"],
    [() => undefined, "failed,failed"],
  ];
  for (const [around, want] of cases) {
    const app = worker(handler, { around });
    const outcomes = await Promise.all([0, 1].map((number) => runJob(app, number)));
    assert.equal(outcomes.map(({ state, result }) => [state, result].join(" ").trim()).join(), want);
  }
});

test("a job's reports do not use the app's HTTP settings", async (t) => {
  const { url, requests } = await intake(t, [[204, {}, ""]]);
  const post = await serve(
    t,
    worker((_, job) => job.saveCheckpoint(7)),
  );
  const answer = post({ "workpulling-job-url": url });
  const refuse = () => assert.fail("the request has used a global");
  t.mock.method(globalThis, "fetch", refuse);
  t.mock.method(http, "request", refuse);
  t.mock.method(http.globalAgent, "createConnection" as never, refuse);
  assert.equal(await (await answer).json(), true);
  assert.ok(requests.some((request) => request.path === "/checkpoint?wait=2s"));
});

test("a job names its batches as the Python SDK does", async () => {
  const naming = worker((suffix: string, job) => job.batchName(suffix));
  for (const [id, suffix, name] of [
    ["|local|order-17", "", "local-order-17-7e9d4d03e9743a6e"],
    ["|local|order-17", "pages", "local-order-17-pages-be000c839a1e45ce"],
    ["ä|😀", "", "d66169328fa3704a"],
    [`${"a".repeat(200)}|${"b".repeat(99)}`, "", `${"b".repeat(99)}-3c9dbd1a315f5f5d`],
  ]) {
    assert.equal((await runJob(naming, suffix, { id })).result, name);
  }
});

test("a failed call is halved, and retried jobs have their own", async () => {
  const calls: string[] = [];
  const batched = batchedWorker(
    (numbers: number[]) => {
      calls.push(`${numbers.join("")}${currentJob() ? " alone" : ""}`);
      if (numbers.includes(3)) throw new Error("bad input");
      return numbers;
    },
    { maxSize: 4, maxWait: 60 },
  );
  await Promise.all([1, 2, 3, 4, 5, 6, 7, 8].map((number) => runJob(batched, number, { attempt: 2 - (number % 2) })));
  assert.deepEqual(calls, ["1357", "13", "1 alone", "3 alone", "57", "2468"]);
});

test("a worker can follow a body parser of Express", async (t) => {
  const { listener } = worker((payload) => payload);
  const app = express().use(express.json(), express.text(), express.raw()).post("/", listener);
  const url = `http://${await listen(t, createServer(app))}`;
  for (const type of ["application/json", "text/plain", "application/octet-stream", "image/png"]) {
    const response = await fetch(url, { method: "POST", headers: { ...job, "content-type": type }, body: "[1]" });
    assert.equal(await response.text(), "[1]");
  }
});

test("the options and the content type decide the payload", async () => {
  const cases: [DecodingOptions<unknown>, string, string, unknown][] = [
    [{ as: "bytes" }, "{}", "application/json", Buffer.from("{}")],
    [{ as: "text" }, '"quoted"', "application/json", "quoted"],
    [{ as: "text" }, "\xff", "", /not text/],
    [{ as: "json" }, "\xef\xbb\xbf[1]", "application/x-www-form-urlencoded", [1]],
    [{}, "caf\xe9", "text/plain; charset=ISO-8859-1", "café"],
    [{}, "{", "application/ld+json", /not JSON/],
    [{ schema }, '{"number": 1}\r\n', "text/plain", { number: 1 }],
    [{ schema: z.array(schema) }, '[{"number": 1}]', "text/plain", [{ number: 1 }]],
    [{ schema: z.array(schema) }, '[{"number": "x"}]', "application/json", /0\.number: /],
    [{ schema: z.string() }, "[1]", "text/plain", "[1]"],
  ];
  for (const [options, body, contentType, want] of cases) {
    const payload = decode({ body: Buffer.from(body, "latin1"), contentType }, options);
    if (want instanceof RegExp) await assert.rejects(payload, { name: "Reject", message: want });
    else assert.deepEqual(await payload, want);
  }
});

test("any payload is decoded or rejected", async () => {
  const pick = picker(1);
  const pieces = ["", "{", "}", "[".repeat(2000), "]", '"', '"number":', "1", "\xff", "\0", "\xef\xbb\xbf"];
  const contentTypes = ["application/json", "", "text/plain", "text/a; charset=utf-16", "text/a; charset=none"];
  for (let round = 0; round < 3000; round++) {
    const body = Buffer.from([1, 2, 3, 4].map(() => pick(pieces)).join(""), "latin1");
    const options = pick<DecodingOptions<unknown>>([{}, { as: "text" }, { as: "json" }, { schema }]);
    await decode({ body, contentType: pick(contentTypes) }, options).catch((error: unknown) => {
      assert.ok(error instanceof Reject, String(error));
    });
  }
});

test("runJob records reports, even those that are not awaited", async () => {
  const render = worker((film: { frames: number }, job) => {
    for (let frame = Number(job.checkpoint ?? 0); frame < film.frames; frame++) {
      job.signal.throwIfAborted();
      if (job.draining) throw new Delay();
      void job.saveCheckpoint(frame + 1);
      void job.progress((100 * (frame + 1)) / film.frames, `frame ${frame}`);
    }
    return job.attempt;
  });
  const progress = [75, 100].map((percent, index) => ({ percent, message: `frame ${index + 2}` }));
  const outcome = await runJob(render, { frames: 4 }, { checkpoint: 2, attempt: 7 });
  assert.deepEqual(outcome, { state: "succeeded", result: 7, error: undefined, checkpoint: 4, progress });
  assert.equal((await runJob(render, { frames: 1 }, { draining: true })).state, "delayed");
  assert.equal((await runJob(render, { frames: 1 }, { cancelled: true })).state, "cancelled");
});

test("each job of a call has an outcome", async () => {
  const inverse = (number: number) => Number(1n / BigInt(number));
  const cases: [(numbers: number[]) => unknown[], string][] = [
    [(numbers) => numbers.map((number) => (number ? new Delay() : 1)), "succeeded,delayed,delayed"],
    [(numbers) => numbers.map(inverse), "failed,succeeded,succeeded"],
    [(numbers) => numbers.map((number) => Promise.resolve(number).then(inverse)), "failed,succeeded,succeeded"],
    [() => [], "failed,failed,failed"],
  ];
  for (const [handler, want] of cases) {
    const batched = batchedWorker(handler, { maxSize: 3, maxWait: 60 });
    const outcomes = await Promise.all([0, 1, 2].map((number) => runJob(batched, number)));
    assert.equal(outcomes.map((outcome) => outcome.state).join(), want);
  }
});
