// Submissions that repeat the id of a job that has ended.

import assert from "node:assert/strict";
import { test } from "node:test";
import { App, Client, Reject } from "../src/index.js";
import { capture } from "../src/testing.js";
import { type Answer, intake, recordWarnings } from "./support.js";

for (const [state, batch, count] of [
  ["cancelled", undefined, 2],
  ["dead-lettered", undefined, 2],
  ["dropped", undefined, 2],
  ["cancelled", "may", 1],
  ["stored", undefined, 0],
  ["confirmed", undefined, 0],
] as const) {
  test(`warnings for two repeats of ${state} jobs: ${count}`, async (t) => {
    const warnings = recordWarnings(t);
    const answer: Answer = [200, {}, JSON.stringify({ id: "a", state })];
    const client = new Client("f", { url: (await intake(t, [answer, answer])).url });
    for (const id of ["a", "b"]) await client.submit(1, { id, batch });
    assert.equal(warnings().length, count);
    for (const warning of warnings()) assert.match(warning, new RegExp(`was ${state}.*replace: true`));
  });
}

test("a map that repeats dead jobs warns once", async (t) => {
  const warnings = recordWarnings(t);
  const app = new App("f");
  const task = app.task<number, never>("a", () => {
    throw new Reject("broken");
  });
  const jobs = capture(app);
  t.after(() => jobs[Symbol.dispose]());
  for (const count of [0, 1]) {
    for await (const result of task.map([1, 2, 3], { batch: "may" })) assert.ok(result instanceof Error);
    assert.equal(warnings().length, count);
  }
  assert.match(warnings().join(), /replace: true \(3\)/);
});
