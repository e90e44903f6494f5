import assert from "node:assert/strict";
import { test } from "node:test";
import { App, Client, Delay, type SubmitOptions, type Task } from "../src/index.js";
import { capture } from "../src/testing.js";
import { intake } from "./support.js";

test("each unique call has its own key, and its handle is the job that the flow names", async (t) => {
  const { url, requests } = await intake(t, [
    [202, {}, '{"id": "first", "new": true}'],
    [200, {}, '{"id": "first", "state": "stored"}'],
  ]);
  const index = new App("f", { url }).task("index", (id: number) => id).options({ unique: true });
  assert.deepEqual(
    [(await index.submit(7)).id, (await index.submit(7, { unique: "true/é 7" })).id],
    ["first", "first"],
  );
  await index.submit(7, { unique: false });
  assert.deepEqual(
    requests.map((request) => request["workpulling-unique"]),
    ["true", "name=true%2F%C3%A9%207", undefined],
  );
  assert.equal(new Set(requests.map((request) => request["idempotency-key"])).size, 3);
});

test("unique is refused beside options that contradict it", async (t) => {
  const { url, requests } = await intake(t, []);
  const client = new Client("f", { url });
  const conflicts: SubmitOptions = {
    id: "a",
    replace: true,
    batch: "b",
    expires: 9,
    notBefore: new Date(),
  };
  for (const [name, value] of Object.entries<unknown>({ ...conflicts })) {
    await assert.rejects(client.submit(1, { unique: true, [name]: value }), new RegExp(`combined with ${name};`));
  }
  assert.throws(() => client.map([1], { unique: true } as object), /unique is for submit, not for map/);
  assert.equal(requests.length, 0);
});

test("a capture merges equal unique calls until the job starts or is cancelled", async () => {
  const app = new App("f");
  let follower = "";
  const index: Task<number> = app
    .task("index", async (id: number) => {
      follower = (await index.submit(id)).id;
      throw new Delay();
    })
    .options({ unique: true });
  using jobs = capture(app);
  const first = await index.submit(7);
  assert.equal((await index.submit(7)).id, first.id);
  await index.submit(8);
  assert.equal((await index.submit(7, { delay: 5 })).id, first.id);
  assert.equal((await index.submit(7, { key: "index" })).id, first.id);
  await index.submit(7, { key: "k" });
  await index.submit(7, { unique: false });
  assert.equal(jobs.submitted.length, 4);

  await jobs.submitted[0]?.run();
  assert.notEqual(follower, first.id);
  assert.equal((await index.submit(7)).id, follower);
  await index.job(follower).cancel();
  await index.submit(7);
  assert.equal(jobs.submitted.length, 6);
});

test("a wrong name is refused, and an old producer is named", async (t) => {
  const { url } = await intake(t, [[400, {}, '{"detail": "the header Workpulling-Unique must be true or false"}']]);
  const client = new Client("f", { url });
  for (const unique of ["", " a", "a\n", "é".repeat(129), 7, 0]) {
    await assert.rejects(client.submit(1, { unique } as object), {
      name: "InvalidRequest",
      message: /the unique name/,
    });
  }
  await assert.rejects(client.submit(1, { unique: "a" }), /older than this SDK/);
});

test("a capture merges the calls of one name", async () => {
  const app = new App("f");
  const echo = (input: object): object => input;
  const [index, other] = [app.task("index", echo), app.task("other", echo)];
  using jobs = capture(app);
  const named = await index.submit({ body: "draft" }, { unique: "7" });
  assert.equal((await index.submit({ body: "final" }, { unique: "7", delay: 5 })).id, named.id);
  assert.equal((await named.status()).phase, "runnable");
  await other.submit({}, { unique: "7" });
  const equal = await index.submit({ a: 1, b: 2 }, { unique: true });
  assert.equal((await index.submit({ b: 2, a: 1 }, { unique: true, priority: "high" })).id, equal.id);
  assert.deepEqual([jobs.submitted.length, jobs.submitted[0]?.payload], [3, { body: "final" }]);
  assert.deepEqual(await named.result(), { body: "final" });
});

test("a capture replaces a unique job that was delayed", async () => {
  const app = new App("f");
  const write = (body: string) => (body === "draft" ? Promise.reject(new Delay()) : body);
  const index = app.task("index", write).options({ unique: "7" });
  using jobs = capture(app);
  const handle = await index.submit("draft");
  await jobs.run();
  assert.deepEqual([(await index.submit("final")).id, await handle.result()], [handle.id, "final"]);
});
