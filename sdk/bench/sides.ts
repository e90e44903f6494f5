// sides.ts workpulling|bullmq worker|client is the counterpart of sides.py, which describes it.
import assert from "node:assert/strict";
import { createInterface } from "node:readline";

const [system, role] = process.argv.slice(2);
const address = process.env.BENCH_ADDRESS ?? "";
const echo = (number: number): Promise<number> => Promise.resolve(number);

async function measure(
  one: (number: number) => Promise<unknown>,
  many: (numbers: number[]) => Promise<unknown[]>,
): Promise<void> {
  let first = 0;
  for await (const line of createInterface({ input: process.stdin })) {
    const [jobs = 0, calls = 0] = line.split(" ").map(Number);
    const seconds = [];
    for (let call = 0; call < calls; call++, first += jobs) {
      const numbers = Array.from({ length: jobs }, (_, index) => first + index);
      const began = performance.now();
      const results = jobs === 1 ? [await one(first)] : await many(numbers);
      seconds.push((performance.now() - began) / 1000);
      assert.deepEqual(results, numbers);
    }
    console.log(JSON.stringify(seconds));
  }
}

async function workpulling(): Promise<void> {
  const { Client, worker } = await import("workpulling");
  if (role === "worker") return worker(echo).run();
  const client = new Client("bench", { socket: address });
  await measure(
    async (number) => (await client.submit(number)).result(),
    (numbers) => Array.fromAsync(client.map(numbers)),
  );
}

async function bullmq(): Promise<void> {
  const { Queue, QueueEvents, Worker } = await import("bullmq");
  const connection = { path: address };
  if (role === "worker") {
    const concurrency = Number(process.env.BENCH_CONCURRENCY);
    return new Worker<number>("bench", (job) => echo(job.data), { connection, concurrency, autorun: false }).run();
  }
  // The default of 10,000 events could drop a result before it is read.
  const queue = new Queue<number>("bench", { connection, streams: { events: { maxLen: 200_000 } } });
  // One listener saves the script that job.waitUntilFinished runs for each job.
  const waiting = new Map<string, (result: unknown) => void>();
  new QueueEvents("bench", { connection, lastEventId: "0" }).on("completed", ({ jobId, returnvalue }) => {
    waiting.get(jobId)?.(returnvalue);
    waiting.delete(jobId);
  });
  const idOf = (number: number): string => `job-${String(number)}`;
  const resultOf = (number: number): Promise<unknown> => new Promise((resolve) => waiting.set(idOf(number), resolve));
  const chunk = Number(process.env.BENCH_CHUNK);
  await measure(
    async (number) => (await Promise.all([resultOf(number), queue.add("echo", number, { jobId: idOf(number) })]))[0],
    async (numbers) => {
      const results = numbers.map(resultOf);
      for (let start = 0; start < numbers.length; start += chunk) {
        const part = numbers.slice(start, start + chunk);
        await queue.addBulk(part.map((data) => ({ name: "echo", data, opts: { jobId: idOf(data) } })));
      }
      return Promise.all(results);
    },
  );
}

await (system === "bullmq" ? bullmq() : workpulling());
