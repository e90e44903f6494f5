// Submits, runs or checks tasks with the SDK in $COMPAT_SDK, for test/compat. tasks.py is the same.

import { deepStrictEqual } from "node:assert";
import pg from "pg";
import type * as workpulling from "workpulling";
import { z } from "zod";

const { App } = (await import(`${process.env.COMPAT_SDK}/typescript/src/index.ts`)) as typeof workpulling;
const step = process.argv[2] ?? "";
const app = new App("typescript", step === "outbox" ? { outbox: "typescript_outbox" } : {});
const jobs: Record<string, string[]> = { finish: ["finished"], submit: ["waiting"], check: ["finished", "waiting"] };

const schema = z.object({
  due: z.coerce.date(),
  cents: z.coerce.bigint(),
  scan: z.array(z.number()).transform((bytes) => Buffer.from(bytes)),
  tags: z.array(z.string()).transform((tags) => new Set(tags)),
  sizes: z.array(z.tuple([z.number(), z.number()])).transform((entries) => new Map(entries)),
});
const order = {
  due: new Date("2030-01-02T03:04:05.678Z"),
  cents: 2n ** 60n,
  scan: Buffer.from([251, 255, 0]),
  tags: new Set(["café"]),
  sizes: new Map([[1, 0.5]]),
};

const ship = app.task(
  "ship",
  (input) => {
    deepStrictEqual(input, order);
    return { due: input.due, tags: input.tags };
  },
  { schema },
);

if (step === "work") {
  await app.run();
} else if (step === "outbox") {
  const client = new pg.Client(process.env.DATABASE_URL);
  await client.connect();
  await client.query("BEGIN");
  console.log((await ship.submit(order, { id: "row", key: "tenant", transaction: client })).id);
  await client.query("COMMIT");
  await client.end();
} else {
  for (const id of jobs[step] ?? []) {
    const job = await ship.submit(order, { id });
    if (step !== "submit") {
      deepStrictEqual(await job.result(), { due: order.due.toISOString(), tags: ["café"] });
    }
  }
}
