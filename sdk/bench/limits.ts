// The workers and clients of limits.py. A client answers each line of its input with a list of numbers.
//
//   limits.ts workpulling|bullmq worker LIMIT…
//   limits.ts workpulling|bullmq distinct|equal|new   "CALLS CALLERS NAMES" gives the seconds that the calls take
//   limits.ts workpulling|bullmq starts               "JOBS" gives the millisecond at which each job starts
import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";

interface Side {
  work(): Promise<void>;
  submitUnique(name: string, argument: number): Promise<unknown>;
  countWaiting(): Promise<number>;
  /** Submits the jobs at once, and returns their results. */
  runAll(inputs: number[]): Promise<unknown[]>;
}

const [system, role, ...limit] = process.argv.slice(2);
const address = process.env.BENCH_ADDRESS ?? "";
// BullMQ replaces the arguments of a delayed job only.
const delaySeconds = role === "new" ? 3600 : undefined;
const now = (): Promise<number> => Promise.resolve(performance.now());
const range = (length: number): number[] => Array.from({ length }, (_, index) => index);

async function workpulling(): Promise<Side> {
  const { App } = await import("workpulling");
  const app = new App("bench", { socket: address });
  const task = app.task<number>("now", now, { rate: limit[0] });
  return {
    work: () => app.run(),
    submitUnique: (unique, argument) => task.submit(argument, { unique, delay: delaySeconds }),
    countWaiting: async () => (await Array.fromAsync(app.client.jobs())).length,
    runAll: (inputs) => Array.fromAsync(task.map(inputs)),
  };
}

async function bullmq(): Promise<Side> {
  const { Queue, QueueEvents, Worker } = await import("bullmq");
  const connection = { path: address };
  const queue = new Queue<number>("bench", { connection });
  return {
    work() {
      const limiter = { max: Number(limit[0]), duration: Number(limit[1]) };
      const concurrency = Number(process.env.BENCH_CONCURRENCY);
      return new Worker("bench", now, { connection, concurrency, limiter, autorun: false }).run();
    },
    submitUnique(id, argument) {
      // As with our unique jobs, a call during a run then causes another run.
      const deduplication = { id, keepLastIfActive: true, replace: role === "new" };
      return queue.add("now", argument, { deduplication, delay: 1000 * (delaySeconds ?? 0) });
    },
    countWaiting: () => queue.count(),
    async runAll(inputs) {
      const events = new QueueEvents("bench", { connection, lastEventId: "0" }).setMaxListeners(0);
      queue.setMaxListeners(0);
      const jobs = await queue.addBulk(inputs.map((data) => ({ name: "now", data })));
      return Promise.all(jobs.map((job) => job.waitUntilFinished(events))).finally(() => events.close());
    },
  };
}

const side = await (system === "bullmq" ? bullmq() : workpulling());
const usedNames = new Set<string>();
let submitted = 0;

async function timeUniqueCalls([calls = 0, callers = 0, names = 0]: number[]): Promise<number[]> {
  const end = submitted + calls;
  const began = performance.now();
  await Promise.all(
    range(callers).map(async () => {
      while (submitted < end) {
        const number = submitted++;
        const nameNumber = role === "distinct" ? number : number % names;
        const name = `name-${nameNumber}`;
        usedNames.add(name);
        await side.submitUnique(name, role === "new" ? number : nameNumber);
      }
    }),
  );
  const seconds = (performance.now() - began) / 1000;
  assert.equal(await side.countWaiting(), usedNames.size, "one job of each name must wait");
  return [seconds];
}

async function recordStarts([jobs = 0]: number[]): Promise<unknown[]> {
  await side.runAll([0]); // waits for the worker
  await setTimeout(1100); // lets the limiter's window end
  const starts = await side.runAll(range(jobs));
  assert.equal(starts.filter(Number.isFinite).length, jobs, "each job must start");
  return starts;
}

if (role === "worker") await side.work();
else {
  const measure = role === "starts" ? recordStarts : timeUniqueCalls;
  for await (const line of createInterface({ input: process.stdin })) {
    console.log(JSON.stringify(await measure(line.split(" ").map(Number))));
  }
}
