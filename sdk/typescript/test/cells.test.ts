import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import { readingCells } from "../src/cells.js";
import { validate } from "../src/codec.js";
import { App } from "../src/index.js";
import { declarationOf } from "../src/task-table.js";
import { runJob } from "../src/testing.js";

const read = async (value: z.ZodType, cell: unknown): Promise<unknown> =>
  (await validate(readingCells(z.object({ value, at: z.date().optional() })), { value: cell })).value;

test("cells convert as spreadsheets write them", async () => {
  for (const [schema, cell, want] of [
    [z.int(), "3.0", 3],
    [z.number(), "1.5E+3", 1500],
    [z.boolean(), "FALSE", false],
    [z.boolean().nullable(), "true", true],
    [z.int().optional(), "", undefined],
    [z.int().default(5), "", 5],
    [z.int().nullable(), "", null],
    [z.enum(["a"]).optional(), "", undefined],
    [z.string().optional(), "", ""],
    [z.union([z.int(), z.string()]), "7", "7"],
    [z.iso.date(), "20261025", "2026-10-25"],
    [z.iso.datetime(), "2026-10-25 02:30:00+02", "2026-10-25T00:30:00.000Z"],
    [z.coerce.date(), "2026-10-25", new Date("2026-10-25")],
    [z.string().transform((seconds) => new Date(Number(seconds) * 1000)), "1792886400", new Date("2026-10-25")],
    [z.coerce.date(), 1792886400000, new Date("2026-10-25")],
  ] as const) {
    assert.deepEqual(await read(schema, cell), want, String(cell));
  }
});

test("an ambiguous cell is rejected with what would fit", async () => {
  for (const [schema, cells, advice] of [
    [z.int(), ["", "007", "1.000", "9007199254740993"], /value: .*; write a whole number/],
    [z.number(), ["1,5", "NaN", "1e999"], /write a number/],
    [z.boolean(), ["1", "yes"], /write true or false/],
    [z.iso.datetime(), ["46320", "2026-02-30", "10/11/2026"], /write an ISO date/],
    [z.coerce.date(), ["46320", "3", 46320], /write an ISO date/],
  ] as const) {
    for (const cell of cells) await assert.rejects(read(schema, cell), advice);
  }
});

test("a task with a lock runs a row of cells", async () => {
  const app = new App("f");
  const schema = z.object({ account: z.int(), paid: z.boolean() });
  app.task("book", (input) => input, { schema, concurrency: 1, per: "account" });
  const outcome = await runJob(app, { account: "7.0", paid: "TRUE" }, { type: "book" });
  assert.deepEqual(outcome.result, { account: 7, paid: true });
});

test("only a schema that exposes its keys announces parameters", () => {
  const members = { at: z.coerce.date(), note: z.string().optional(), count: z.int().catch(1) };
  const names = { required: ["at"], optional: ["note", "count"] };
  for (const [schema, want] of [
    [z.object(members), { ...names, others: true }],
    [z.strictObject(members), { ...names, others: false }],
    [z.record(z.string(), z.int()), undefined],
    [z.string(), undefined],
    [{ "~standard": { validate: (value: unknown) => ({ value }) } }, undefined],
    [undefined, undefined],
  ] as const) {
    assert.deepEqual(declarationOf("a", { schema }).parameters, want);
  }
});
