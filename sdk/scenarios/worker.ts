// The workers of test/internal/sdksuite. The argument is the pool. worker.py is the same.

import { writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import express from "express";
import { App, batchedWorker, currentJob, Delay, type Job, Reject, worker } from "workpulling";
import { z } from "zod";

let loaded = false;
let counter = 0;
const openGates = new Set<string>();

async function load(): Promise<void> {
  await sleep(1000); // long enough for a job to arrive, if the worker took any
  loaded = true;
}

function describe({ id, key, attempt, checkpoint }: Job): object {
  return { id, key, attempt, checkpoint, loaded, pid: process.pid };
}

async function handle(payload: unknown, job: Job): Promise<unknown> {
  const {
    do: action,
    message = "",
    gate = "",
    marker = "",
    print = "",
  } = (payload ?? {}) as Partial<Record<string, string>>;
  switch (action) {
    case undefined:
      return payload ?? undefined;
    case "fail":
      process.stdout.write(print);
      throw new Error(message);
    case "reject":
      throw new Reject(message);
    case "delay":
      if (job.checkpoint !== undefined) break;
      await job.saveCheckpoint("delayed");
      throw new Delay(1);
    case "spoil":
      if (job.attempt > 1) break;
      job.replaceWorker();
      throw new Error("the process is spoiled");
    case "log":
      process.stdout.write(`printed ${message}\n`);
      console.warn("logged");
      throw new Reject("done");
    case "count":
      return ++counter;
    case "open":
      openGates.add(gate);
      return;
    case "hold":
      openGates.add(`${gate} reached`);
      void job.progress(40, "wörking");
      while (!openGates.has(gate)) await sleep(20, undefined, { signal: job.signal });
      return gate;
    case "spin":
      await job.progress(10, "starting");
      for (;;) await job.progress(40, "wörking");
    case "outage": {
      if (job.checkpoint !== undefined) break;
      while (!(await job.saveCheckpoint("before"))) await sleep(20);
      await job.progress(40, "wörking");
      while (await job.saveCheckpoint("before")) await sleep(20);
      const durable = [];
      for (let step = 0; step < 100; step++) durable.push(await job.saveCheckpoint(step));
      await job.saveCheckpoint({ last: job.checkpoint, durable: durable.includes(true) });
      await writeFile(marker, "");
      throw new Delay(1);
    }
    case "resume":
      if (job.checkpoint !== undefined) break;
      await job.saveCheckpoint({ page: 7 });
      await job.progress(40, "wörking");
      while (!job.draining) await sleep(20);
      await job.saveCheckpoint("drained");
      throw new Delay(1, "draining");
  }
  return describe(job);
}

function handleMany(texts: string[]): (string | Error)[] {
  if (texts.includes("poison")) throw new Error("poisoned");
  return texts.map((text) => (text === "reject" ? new Reject("unwanted") : `${text} of ${String(texts.length)}`));
}

async function serveMounted(): Promise<void> {
  const work = worker(
    async (order, job) => {
      console.log("working for", order.seconds);
      for (const ends = Date.now() + 1000 * order.seconds; Date.now() < ends;) {
        await job.progress(40, "wörking", { extendTimeout: order.extend });
        await sleep(20);
      }
      return describe(job);
    },
    { schema: z.object({ seconds: z.int(), extend: z.int().default(0) }), startup: load },
  );
  const app = express().post("/jobs", work.listener);
  await work.start();
  createServer({ keepAliveTimeout: 0, maxHeaderSize: 65536 }, app).listen(
    Number(process.env.PORT ?? 8080),
    "127.0.0.1",
  );
  process.on("SIGTERM", () => process.exit()); // process 1 of a container would ignore it
}

async function serveTasks(): Promise<void> {
  const succeedLast = async (): Promise<number> => {
    await sleep(20); // gives the job a duration
    const job = currentJob();
    if (!job?.lastAttempt) throw new Error("attempts remain");
    return job.attempt;
  };
  const app = new App("tasks");
  app.task("unlimited", succeedLast);
  app.task("limited", succeedLast, { attempts: 2 });
  app.task("postponed", succeedLast, { backoff: [3600, 3600] });
  const wait = (): Promise<void> => sleep(3_600_000, undefined, { signal: currentJob()?.signal });
  app.task("slow", wait, { attempts: 1, timeout: 0.5 });
  app.task("endless", wait);
  const square = app.task("square", ({ n }: { n: number }) => {
    if (n < 0) throw new Reject("negative");
    return n === 1_000_000 ? NaN : n * n;
  });
  const total = app.task("total", async ({ label }: { label: string }) => {
    const results = [];
    for await (const outcome of square.results()) results.push(outcome instanceof Error ? outcome.name : outcome);
    return { label, results };
  });
  app.task("spread", async ({ size }: { size: number }) => {
    const inputs = Array.from({ length: size }, (_, n) => ({ n }));
    const batch = await square.batch(inputs, { then: total.prepare({ label: "spread" }) });
    if (currentJob()?.attempt === 1) throw new Error("after submitting");
    return batch.id;
  });
  app.task("postpone", async () => {
    const then = total.prepare({ label: "postponed" });
    return (await square.batch([{ n: 1 }, { n: 2 }], { then, delay: 3600 })).id;
  });
  app.task("paginate", async ({ step, named }: { step: boolean; named: boolean }) => {
    const job = currentJob();
    const n = Number(job?.checkpoint ?? 2);
    const then = step ? total.prepare({ label: "page" }) : undefined;
    const batch = await square.batch([{ n }], { then, name: named ? `page-${String(n)}` : undefined });
    if (n === 2) {
      await job?.saveCheckpoint(3);
      throw new Delay(1);
    }
    return batch.id;
  });
  const repeatBatch = async (): Promise<void> => {
    await square.batch([{ n: 1 }]);
    await square.batch([{ n: 1 }]);
  };
  app.task("twice", repeatBatch, { attempts: 1 });
  app.task("impatient", async () => (await square.submit({ n: 2 })).result());
  await app.run();
}

async function serveLimits(): Promise<void> {
  const app = new App("limits");
  const notes: unknown[] = [];
  const hold = async (input: { gate: string; account: number }): Promise<string> => {
    const { gate } = input;
    notes.push(gate);
    while (!openGates.has(gate)) await sleep(20, undefined, { signal: currentJob()?.signal });
    return gate;
  };
  app.task("index", hold);
  app.task("pair", hold, { concurrency: 2 });
  app.task("book", hold, { concurrency: 1, per: "account" });
  app.task("paced", () => Date.now(), { rate: "5/s" });
  app.task("open", ({ gates }: { gates: string[] }) => {
    for (const gate of gates) openGates.add(gate);
  });
  app.task("notes", () => notes.splice(0));

  const mark = app.task("mark", ({ how }: { how: string }) => {
    notes.push({ how, key: currentJob()?.key, ...currentJob()?.failure });
  });
  const fail = async ({ how }: { how: string }): Promise<void> => {
    if (how === "exception") throw new Error("brökén");
    if (how === "rejection") throw new Reject("unwanted");
    if (how === "timeout") await sleep(3_600_000, undefined, { signal: currentJob()?.signal });
  };
  app.task("load", fail, { attempts: 1, timeout: 1, onFailure: mark });
  await app.run();
}

const pool = process.argv[2];
if (pool === "main") await worker(handle, { startup: load }).run();
else if (pool === "batched") await batchedWorker(handleMany, { maxSize: 4, maxWait: 3 }).run();
else if (pool === "tasks") await serveTasks();
else if (pool === "limits") await serveLimits();
else await serveMounted();
