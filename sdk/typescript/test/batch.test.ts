import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { test, type TestContext } from "node:test";
import { App, currentJob, Delay, Reject, type Task, Unavailable } from "../src/index.js";
import { capture, runJob } from "../src/testing.js";
import { type Answer, intake } from "./support.js";

console.error = console.warn = () => undefined;

function album(url?: string, retryFor?: number) {
  const app = new App("f", { url, retryFor });
  const square = app.task("square", (n: number) => {
    if (n < 0 && currentJob()?.attempt === 1) throw new Reject("negative");
    return n * n;
  });
  const totals: (number | string)[][] = [];
  const total = app.task<string>("total", async () => {
    const results = [];
    for await (const outcome of square.results()) results.push(outcome instanceof Error ? outcome.name : outcome);
    totals.push(results);
  });
  return { app, square, total, totals };
}

const nameOf = ({ id }: { id: string }) => id.replace("%app|", "");

const receipts = (...statuses: number[]): Answer => [
  207,
  {},
  JSON.stringify(statuses.map((status) => (status < 300 ? { id: "m", status } : { status, problem: { title: "no" } }))),
];

test("the final step is sent once all members are stored", async (t) => {
  const final: Answer = [201, {}, '{"id": "|then|web|b"}'];
  const counts =
    '{"total": 15, "counts": {"stored": 1, "confirmed": 2, "deadLettered": 3, "dropped": 4, "cancelled": 5}}';
  const { url, requests } = await intake(t, [receipts(201, 429), receipts(201), final, [200, {}, counts]]);
  const { square, total } = album(url);
  const batch = await square.batch([2, 2], { name: "b", key: "k", then: total.prepare("x", { priority: "high" }) });
  assert.equal(batch.id, "web|b");
  assert.deepEqual(await batch.counts(), { total: 15, unfinished: 1, succeeded: 2, failed: 7, cancelled: 5 });
  const names = ["batch", "resume", "fan-out", "after", "key", "priority"];
  assert.deepEqual(
    requests.map((request) =>
      [request.path.slice("/v1/flows/f/".length), ...names.map((name) => request[`workpulling-${name}`])]
        .join()
        .replace(/b-[0-9a-f]{32}/, "b"),
    ),
    ["jobs,b,true,true,,k,", "jobs,b,true,true,,k,", "jobs,,,members=2,b,,high", "batches/web%7Cb,,,,,,"],
  );
});

test("outside a job, a second call of the same name makes another batch", async () => {
  const { app, square } = album();
  using jobs = capture(app);
  for (const n of [1, 2]) await square.batch([n], { name: "daily" });
  assert.equal(jobs.submitted.length, 2);
});

test("a refusal ends the call before the final step", async (t) => {
  const { url, requests } = await intake(t, [receipts(201, 400)]);
  const { square, total } = album(url);
  const then = total.prepare("x");
  await assert.rejects(square.batch([1, 2], { then }), { name: "InvalidRequest", message: "no" });
  await assert.rejects(square.batch([1, NaN], { then }), /payload 2/);
  await assert.rejects(total.batch(["a"], { then: square.prepare(NaN) }), /non-finite/);
  await assert.rejects(square.options({ resume: true }).batch([1]), /resume takes the name/);
  await assert.rejects(square.options({ unique: true }).batch([1]), /unique is not for batch/);
  await assert.rejects(square.batch([1], { then: new App("g").task("a", () => 1).prepare() }), /belongs to flow g/);
  // @ts-expect-error: a task is not a prepared job
  await assert.rejects(square.batch([1], { then: total }), /task.prepare/);
  assert.throws(() => total.options({ delay: 1 }).prepare("x"), /delay is not for prepare/);
  assert.throws(() => square.results(), /not the final step/);
  assert.equal(requests.length, 1);
});

test("a captured final step is held by a failed or cancelled member, until its own run", async () => {
  const { app, square, total, totals } = album();
  using jobs = capture(app, { throwErrors: false });
  const batch = await square.batch([2, -3, 2, 4], { then: total.prepare("x") });
  const [, negative, , last, step] = jobs.submitted;
  await square.job(last?.id ?? "").cancel();
  await assert.rejects(total.job(step?.id ?? "").result(), /held by the member .* dead-lettered/);
  await jobs.run();
  assert.deepEqual(totals, []);
  assert.deepEqual(await app.client.batch(batch.id).counts(), {
    total: 4,
    unfinished: 0,
    succeeded: 2,
    failed: 1,
    cancelled: 1,
  });
  await negative?.run();
  await square.batch([2, -3, 2, 4], { then: total.prepare("x"), resume: nameOf(batch) });
  assert.deepEqual(await jobs.run(), []);
  await assert.rejects(total.job(step?.id ?? "").result(), /held by the member .* cancelled/);
  await step?.run();
  assert.deepEqual(totals, [[4, 9, 4, "JobCancelled"]]);
});

test("an eager capture runs the final step after the last member, also of an empty batch", async () => {
  const { app, square, total, totals } = album();
  using jobs = capture(app, { eager: true, throwErrors: false });
  await square.batch([-1, 2], { then: total.prepare("x") });
  await square.batch([], { then: total.prepare("x") });
  await jobs.submitted[0]?.run();
  assert.deepEqual(totals, [[], [1, 4]]);
});

test("a job that repeats its call stores nothing twice, whatever the order", async () => {
  const { app, square, total, totals } = album();
  function* interrupted() {
    yield* Array.from({ length: 600 }, (_, n) => n % 2);
    throw new Error("interrupted");
  }
  const reordered = Array.from({ length: 600 }, (_, n) => (n < 300 ? 1 : 0));
  const parent = app.task("parent", async () => {
    await square.batch(currentJob()?.attempt === 1 ? interrupted() : reordered, { then: total.prepare("x") });
    throw new Error("after submitting");
  });
  using jobs = capture(app);
  await parent.submit(undefined, { id: "p" });
  for (let attempt = 1; attempt <= 3; attempt++) await jobs.submitted[0]?.run();
  assert.equal(jobs.submitted.length, 602);
  await jobs.run();
  assert.deepEqual(
    totals.map((results) => results.length),
    [600],
  );

  await parent.submit(undefined, { id: "p", replace: true });
  const replacement = await jobs.submitted.at(-1)?.run();
  assert.ok(replacement?.submitted.length, "a replaced parent has its own batch");
});

test("two calls of one attempt need another name or final step", async () => {
  const { app, square, total } = album();
  const parent = app.task("parent", async () => {
    await square.batch([NaN]).catch(() => undefined);
    await square.batch([1]);
    await square.batch([1], { name: "second" });
    for (const label of ["a", "b"]) await square.batch([1], { then: total.prepare(label) });
    await square.batch([2]);
  });
  const { error, submitted } = await runJob(parent, undefined);
  assert.match(String(error), /already made this batch of task square; give each call another name/);
  assert.equal(submitted.length, 6);
});

const ok = (value: object): Answer => [200, {}, JSON.stringify(value)];
const member = (fields: object) => ({ id: "m", state: "confirmed", contentType: "application/json", ...fields });
const firstPage = ok({ items: [member({ result: "4" })], next: 1, total: 2 });

async function read(task: Task<number, number>, batch = "b") {
  const outcomes = [];
  for await (const outcome of task.results(batch)) outcomes.push(outcome instanceof Error ? outcome.name : outcome);
  return outcomes;
}

test("a member that has not succeeded yields its error", async (t) => {
  const items = ["dead-lettered", "dropped", "cancelled", "stored", "unknown"].map((state) => member({ state }));
  const { url } = await intake(t, [firstPage, [503], ok({ items, total: 6 })]); // the batch grows meanwhile
  const want = [4, "JobFailed", "JobFailed", "JobCancelled", "NotFinished", "ResultUnavailable"];
  assert.deepEqual(await read(album(url).square), want);
});

test("results throw unless they are complete", async (t) => {
  const cases: [Answer, RegExp][] = [
    [ok({ items: [member({ error: "expired" })], total: 2 }), /^ResultUnavailable: .*no result: expired.*spec.results/],
    [ok({ items: [member({ result: "9007199254740993" })], total: 2 }), /^ResultUnavailable: .*cannot be read/],
    [ok({ items: [], total: 2 }), /^ResultUnavailable: batch b has 2 members, but the flow listed 1/],
    [[503], /^Unavailable/],
  ];
  for (const [answer, error] of cases) {
    const { url } = await intake(t, [firstPage, answer]);
    await assert.rejects(read(album(url, 0).square), error);
  }
});

test("captured results throw for a success without its result", async () => {
  const app = new App("f");
  const inverse = app.task("inverse", (n: number) => 1 / n);
  using jobs = capture(app);
  const { id } = await inverse.batch([2, 0]);
  await jobs.run();
  await assert.rejects(read(inverse, id), /^ResultUnavailable: a member has no result/);
});

test("a member that the last call has not repeated holds the captured step", async () => {
  const { app, square, total, totals } = album();
  using jobs = capture(app);
  const earlier = await square.batch([1, 2]);
  await square.batch([2, 3], { then: total.prepare("x"), resume: nameOf(earlier) });
  assert.equal((await jobs.run()).length, 3);
  const step = jobs.submitted[3];
  await assert.rejects(total.job(step?.id ?? "").result(), /did not repeat 1 of the members/);
  await step?.run();
  assert.deepEqual(totals, [[1, 4, 9]]);
});

test("a further page is stored, or rejects its job", async () => {
  for (const [step, named, state, members] of [
    [false, false, "succeeded", [2, 3]],
    [true, true, "succeeded", [2, 3]],
    [true, false, "rejected", [2]],
  ] as const) {
    const { app, square, total } = album();
    let page = 0;
    const parent = app.task("parent", async () => {
      const name = named ? `page-${page}` : undefined;
      await square.batch([page + 2], { then: step ? total.prepare("x") : undefined, name });
      if (page++ === 0) throw new Delay();
    });
    using jobs = capture(app);
    await parent.submit();
    assert.equal((await jobs.submitted[0]?.run())?.state, "delayed");
    const outcome = await jobs.submitted[0]?.run();
    assert.deepEqual([outcome?.state, String(outcome?.error).includes("its own name")], [state, state === "rejected"]);
    const payloads = jobs.submitted.filter(({ type }) => type === "square").map(({ payload }) => payload);
    assert.deepEqual(payloads, members);
  }
});

const stored = { id: "m", status: 201 };
const full = { status: 429, problem: { detail: "the backlog is full", retryAfterSeconds: 0.001 } };
const suspended: Answer = [503, {}, '{"detail": "the flow is suspended"}'];
const CAUSE = "the (backlog is full|flow is suspended)";

/** Is an intake with a clock, which advances only by two seconds for each request, and by pass. */
async function slowIntake(t: TestContext, answers: Answer[]) {
  const { url, requests } = await intake(t, answers);
  let passed = 0;
  t.mock.method(performance, "now", () => 1000 * (2 * requests.length + passed));
  return { url, requests, pass: (seconds: number) => (passed += seconds) };
}

/** Returns the error of a call, which runs outside a job, or in one of another flow, which asks for no capabilities. */
async function errorOf(inJob: boolean, call: () => Promise<unknown>): Promise<unknown> {
  if (!inJob) return call().catch((error: unknown) => error);
  return (await runJob(new App("upload").task("parent", call), undefined)).error;
}

for (const [part, before, refusal] of [
  ["a member", [], ok([full])],
  ["a request", [], suspended],
  ["the step", [ok([stored])], suspended],
] as [string, Answer[], Answer][]) {
  const refusals = (count: number) => [...before, ...Array<Answer>(count).fill(refusal)];

  test(`a job frees its slot if the flow keeps refusing ${part}`, async (t) => {
    const { url, requests } = await slowIntake(t, refusals(3));
    const { square, total } = album(url);
    const error = await errorOf(true, () => square.batch([1], { then: total.prepare("x") }));
    assert.ok(error instanceof Delay);
    assert.match(error.message, new RegExp(`waits for its flow: ${CAUSE}`));
    assert.deepEqual([error.seconds, requests.length], [5, before.length + 3]);
  });

  test(`a call ends after retryFor if the flow keeps refusing ${part}, and can be resumed`, async (t) => {
    const { url, requests } = await slowIntake(t, [...refusals(2), ok([stored]), ok({ id: "|then|ana|b" })]);
    const { square, total } = album(url, 3);
    const then = total.prepare("x");
    const error = await errorOf(false, () => square.batch([1], { then }));
    assert.ok(error instanceof Unavailable);
    assert.match(error.message, new RegExp(`is incomplete: ${CAUSE}.*resume`));
    assert.equal((await square.batch([1], { then, resume: error.batch })).id, "ana|b");
    assert.equal(requests.at(-2)?.body, requests[0]?.body);
    assert.equal(requests.at(-1)?.["workpulling-after"], requests[0]?.["workpulling-batch"]);
  });

  for (const inJob of [false, true]) {
    test(`the timeout ends a call ${inJob ? "in" : "outside"} a job if the flow keeps refusing ${part}`, async (t) => {
      const { url, requests } = await slowIntake(t, refusals(2));
      const { square, total } = album(url);
      const error = await errorOf(inJob, () => square.batch([1], { then: total.prepare("x"), timeout: 3.5 }));
      assert.match(String(error), new RegExp(`^Unavailable: .* is incomplete: ${CAUSE}`));
      assert.equal(requests.length, 2);
    });
  }
}

test("neither slow progress nor a slow iterable is a stall", async (t) => {
  const trickle = [4, 3, 2, 1, 0].map((waiting) => ok([stored, ...Array<object>(waiting).fill(full)]));
  const { url, requests, pass } = await slowIntake(t, [ok(Array(5).fill(full)), ...trickle, ok({ id: "b" })]);
  function* numbers() {
    yield* [0, 1, 2, 3];
    pass(60);
    yield 4;
  }
  assert.equal(await errorOf(true, () => album(url).square.batch(numbers())), undefined);
  assert.deepEqual(
    requests.map((request) => request["workpulling-fan-out"]),
    [...Array<string>(6).fill("without-step"), undefined],
  );
});

test("the timeout ends the wait for a silent flow or a silent source", async (t) => {
  const { square } = album((await intake(t, ["hang"])).url);
  const silent = { [Symbol.asyncIterator]: () => ({ next: () => new Promise<never>(() => undefined) }) };
  for (const inputs of [[1], silent]) {
    await assert.rejects(square.batch(inputs, { timeout: 0.1 }), /^Unavailable: batch .* is incomplete/);
  }
});

test("a batch that refuses members gets no step", async (t) => {
  for (const [type, inJob, want] of [
    ["batch-sealed", true, /^Reject: .*give each call its own name/],
    ["batch-sealed", false, /^InvalidRequest: .*without resume/],
    ["batch-cancelled", true, /^Reject: .*was cancelled/],
    ["batch-cancelled", false, /^JobCancelled/],
  ] as const) {
    const problem = { type: `https://workpulling.dev/problems/${type}` };
    for (const answer of [ok([{ status: 409, problem }]), [409, {}, JSON.stringify(problem)] as Answer]) {
      const { url, requests } = await intake(t, [answer]);
      const { square, total } = album(url);
      assert.match(String(await errorOf(inJob, () => square.batch([1], { then: total.prepare("x") }))), want);
      assert.equal(requests.length, 1);
    }
  }
});

for (const eager of [false, true]) {
  test(`a member that is replaced by its full id releases the step of ${eager ? "an eager" : "a"} capture`, async () => {
    const { app, square, total, totals } = album();
    using jobs = capture(app, { eager, throwErrors: false });
    const batch = await square.batch([-1, 2], { then: total.prepare("x") });
    await jobs.run();
    const id = jobs.submitted[0]?.id;
    await assert.rejects(square.submit(3, { id, replace: true, batch: "other" }), /keeps its batch/);
    assert.equal((await square.submit(3, { id, replace: true })).id, id);
    if (!eager) await jobs.run();
    assert.deepEqual(totals, [[9, 4]]);
    await assert.rejects(square.submit(3, { id, replace: true }), /^IdReused: .* it has ended/);
    await square.batch([-1, 2], { then: total.prepare("x"), resume: nameOf(batch) });
    assert.equal(jobs.submitted.length, 4);
  });
}

type Child = Task<number, number>;
const waits: Record<string, (child: Child) => Promise<unknown>> = {
  result: async (child) => (await child.submit(2)).result(),
  wait: async (child) => (await child.submit(2)).wait({ timeout: 60 }),
  map: (child) => child.map([2])[Symbol.asyncIterator]().next(),
};
for (const [name, wait] of Object.entries(waits)) {
  test(`${name} rejects a job of the same flow, unless the option allows it`, async () => {
    for (const [flow, allowWaitInJob, state] of [
      ["shop", false, "rejected"],
      ["shop", true, "succeeded"],
      ["other", false, "succeeded"],
    ] as const) {
      const app = new App("shop", { allowWaitInJob });
      const child = app.task("child", (number: number) => number);
      const parent = app.task("parent", () => wait(child).then(() => undefined));
      const outcome = await runJob(parent, undefined, { flow });
      assert.equal(outcome.state, state);
      if (state === "rejected") assert.match(String(outcome.error), /task\.batch\(.*allowWaitInJob/);
    }
  });
}

test("a job can read a finished job of its own flow, but cannot leave a map unread", async () => {
  const app = new App("shop");
  const child = app.task("child", (number: number) => number);
  const reading = app.task("reading", () => child.job("done").result());
  const mapping = app.task("mapping", () => void child.map([2]));
  using jobs = capture(app);
  await child.submit(2, { id: "done" });
  await jobs.run();
  assert.equal((await runJob(reading, undefined)).result, 2);
  assert.equal((await runJob(mapping, undefined)).state, "rejected");
});

for (const eager of [false, true]) {
  test(`retry repeats a dead letter and releases a held step, ${eager ? "with" : "without"} eager`, async () => {
    const { app, square, total, totals } = album();
    using jobs = capture(app, { eager, throwErrors: false });
    const batch = await square.batch([-1, 2], { then: total.prepare("x") });
    await jobs.run();
    const deadLetters = async (type: string) => (await app.client.counts({ type })).deadLetters;
    assert.deepEqual([await deadLetters("square"), await deadLetters("total")], [1, 0]);
    // It starts at its first attempt again, and so fails.
    assert.ok(await square.job(jobs.submitted[0]?.id ?? "").retry());
    assert.equal((await jobs.run()).length, eager ? 0 : 1);
    assert.deepEqual([await deadLetters("square"), totals], [1, []]);
    assert.ok(await total.job(`|then|${batch.id}`).retry());
    await jobs.run();
    assert.deepEqual(totals, [["JobFailed", 4]]);
  });
}

test("retryJobs selects captured jobs by state and task", async () => {
  const { app, square } = album();
  using jobs = capture(app, { throwErrors: false });
  await square.batch([-1, -2, 3]);
  await jobs.run();
  assert.equal(await app.client.retryJobs({ state: "retrying" }), 0);
  assert.equal(await app.client.retryJobs({ state: "failed", type: "total" }), 0);
  assert.equal(await app.client.retryJobs({ state: "failed", type: "square" }), 2);
  assert.equal((await jobs.run()).length, 2);
});

test("a captured batch is cancelled with its final step", async () => {
  const { app, square, total } = album();
  using jobs = capture(app);
  const batch = await square.batch([1, 2], { then: total.prepare("x") });
  assert.equal(jobs.submitted.at(-1)?.id, `|then|%app|${nameOf(batch)}`);
  await app.client.batch(nameOf(batch)).cancel();
  assert.deepEqual([(await batch.counts()).cancelled, await jobs.run()], [2, []]);
  assert.equal(await square.job(jobs.submitted[0]?.id ?? "").retry(), false);
  await assert.rejects(square.batch([1], { resume: batch.id }), /name of a batch/);
});

test("cancelling a captured job that has succeeded cancels its batches and theirs", async () => {
  const { app, square, total } = album();
  const nest: Task<number> = app.task("nest", async (depth: number) => {
    await (depth ? nest.batch([depth - 1], { key: "acme", then: total.prepare("x") }) : square.submit(3));
  });
  using jobs = capture(app);
  const parent = await nest.submit(2);
  for (const index of [0, 1, 3]) await jobs.submitted[index]?.run();
  assert.deepEqual([await parent.cancel(), await parent.cancel()], [true, false]);
  const cancelled = await Array.fromAsync(app.client.jobs({ state: "cancelled", key: "acme" }));
  assert.deepEqual(
    cancelled.map((job) => job.type),
    ["total", "total"],
  );
  assert.equal((await jobs.run()).length, 1);
  assert.doesNotMatch(jobs.submitted[1]?.id ?? "", new RegExp(hash("sha256", "1").slice(0, 16)));
});

test("cancelling a captured parent leaves no dead letter to redrive", async () => {
  const { app, square } = album();
  const spread = app.task<number>("spread", async (n) => {
    await square.batch([n]);
    throw new Reject("no");
  });
  using jobs = capture(app);
  const parent = await spread.submit(-1);
  for (const index of [0, 1]) await jobs.submitted[index]?.run();
  assert.equal((await app.client.counts()).deadLetters, 2);
  assert.equal(await parent.cancel(), true);
  assert.equal((await Array.fromAsync(app.client.jobs({ state: "cancelled" }))).length, 2);
});

for (const capabilities of [["fan-out"], ["fan-out", "parent"]]) {
  test(`a job names itself only to a producer that knows parents: ${capabilities.join()}`, async (t) => {
    const known: Answer = [200, {}, JSON.stringify({ capabilities })];
    const { url, requests } = await intake(t, [known, receipts(201), [201, {}, '{"id": "|then|web|b"}']]);
    const { app, square, total } = album(url);
    const parent = app.task("parent", () => square.batch([1], { then: total.prepare("x") }).then(nameOf));
    assert.equal((await runJob(parent, undefined, { id: "a|b" })).state, "succeeded");
    const named = capabilities.includes("parent") ? "a%7Cb" : undefined;
    assert.deepEqual(
      requests.map((request) => request["workpulling-parent"]),
      [undefined, named, named],
    );
  });
}
