// Jobs with an equal value of per hold the same lock, or are rejected.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { z } from "zod";
import { App } from "../src/index.js";
import { perValue } from "../src/per-value.js";
import { runJob } from "../src/testing.js";
import { serve } from "./support.js";

function taskOf(account: z.ZodType) {
  const app = new App("f");
  const schema = z.object({ account }) as z.ZodType<{ account: string }>;
  return { app, task: app.task("book", () => 1, { schema, concurrency: 1, per: "account" }) };
}

test("values share a form as in the producer", () => {
  const path = new URL("../../../runtime/protocol/testdata/per_values.json", import.meta.url);
  const groups = JSON.parse(readFileSync(path, "utf8")) as unknown[][];
  const forms = groups.map((group) => new Set(group.map((n) => perValue(JSON.stringify({ n }), "n"))));
  assert.deepEqual(
    forms.filter((group) => group.size !== 1),
    [],
  );
  assert.equal(new Set(forms.flatMap((group) => [...group])).size, groups.length);
});

test("a value that submit writes is never rejected", async () => {
  const cases: [z.ZodType, unknown[]][] = [
    [z.number(), [0, -7, 0.1, 1e-7, 1e22]],
    [z.boolean(), [true, false]],
    [z.string().nullable(), [null, "", "Ünal"]],
    [z.enum(["Red"]), ["Red"]],
    [z.coerce.date(), [new Date(1_800_000_000_123), new Date(-1e14)]],
    [z.coerce.bigint(), [2n ** 70n]],
    [z.string().default("main"), [undefined, "main"]],
    [z.object({ town: z.string(), floor: z.number().default(1) }), [{ town: "Ulm" }]],
  ];
  for (const [schema, values] of cases) {
    for (const account of values) {
      assert.equal((await runJob(taskOf(schema).task, { account } as { account: string })).state, "succeeded");
    }
  }
});

const conversions: [string, z.ZodType, string, number][] = [
  ["a number as text", z.coerce.number(), '{"account": "7"}', 200],
  ["capitals", z.string().toLowerCase(), '{"account": "MAIN"}', 200],
  ["a day", z.coerce.date(), '{"account": "2026-03-01"}', 200],
  ["a conversion with one form", z.number().transform((cents) => 100 * cents), '{"account": 7}', 200],
  ["an omitted default", z.string().default("main"), "{}", 422],
  ["spaces", z.string().trim(), '{"account": " a"}', 422],
  ["leading zeros", z.coerce.number(), '{"account": "007"}', 422],
];
for (const [name, schema, payload, status] of conversions) {
  test(`a value of per with ${name} is answered with ${status}`, async (t) => {
    const post = await serve(t, taskOf(schema).app);
    const answer = await post({ "ce-type": "book", "workpulling-limited": "true" }, payload);
    assert.equal(answer.status, status);
    assert.equal((await answer.text()).includes("cannot lock this value of account"), status === 422);
  });
}
