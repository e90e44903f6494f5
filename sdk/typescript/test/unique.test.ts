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
  assert.deepEqual([(await index.submit(7)).id, (await index.submit(7)).id], ["first", "first"]);
  await index.submit(7, { unique: false });
  assert.deepEqual(
    requests.map((request) => request["workpulling-unique"]),
    ["true", "true", undefined],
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
  await index.submit(7, { delay: 5 });
  await index.submit(7, { key: "k" });
  await index.submit(7, { unique: false });
  assert.equal(jobs.submitted.length, 5);

  await jobs.submitted[0]?.run();
  assert.notEqual(follower, first.id);
  assert.equal((await index.submit(7)).id, follower);
  await index.job(follower).cancel();
  await index.submit(7);
  assert.equal(jobs.submitted.length, 7);
});
