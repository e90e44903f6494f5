// Submits, runs or checks tasks with the SDK in $COMPAT_SDK, for test/compat. tasks.py is the same.

import { deepStrictEqual } from "node:assert";
import type * as workpulling from "workpulling";
import { z } from "zod";

const { App } = (await import(`${process.env.COMPAT_SDK}/typescript/src/index.ts`)) as typeof workpulling;
const app = new App("orders");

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

if (process.argv[2] === "work") {
  await app.run();
} else {
  const job = await ship.submit(order, { id: "ship" });
  if (process.argv[2] === "check") {
    deepStrictEqual(await job.result(), { due: order.due.toISOString(), tags: ["café"] });
  }
}
