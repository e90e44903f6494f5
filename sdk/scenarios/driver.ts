// Makes the client calls that test/internal/sdksuite asks for, as JSON lines. driver.py is the same.

import { createInterface } from "node:readline";
import { format } from "node:util";
import { App, Client, type RetryFilter, type Task, Unavailable, verifyCallback, WorkpullingError } from "workpulling";

interface Request {
  number: number;
  flow: string;
  call:
    | "submit"
    | "map"
    | "batch"
    | "batchCounts"
    | "batchCancel"
    | "results"
    | "counts"
    | "jobs"
    | "retryJobs"
    | "verify"
    | "warnings"
    | "status"
    | "wait"
    | "result"
    | "cancel"
    | "retry";
  argument: unknown;
  options: {
    retryFor?: number;
    cancel?: boolean;
    headers?: Record<string, string>;
    secret?: string;
    name?: string;
    then?: string;
  };
}

const clients = new Map<string, Client>();
const warnings: string[] = [];
console.warn = (...parts: unknown[]) => {
  warnings.push(format(...parts));
  console.error(...parts);
};

/** The tasks run in worker.ts. */
function tasksOf(retryFor: number): { square: Task<{ n: number }, number>; total: Task<{ label: string }, string> } {
  const app = new App("tasks", { retryFor });
  return {
    square: app.task("square", ({ n }: { n: number }) => n * n),
    total: app.task("total", ({ label }: { label: string }) => label),
  };
}

async function perform(request: Request): Promise<unknown> {
  const { flow, call, argument } = request;
  const {
    retryFor = 120,
    cancel,
    headers = {},
    secret = "",
    name: batchName,
    then: label,
    ...options
  } = request.options;
  const name = `${flow} ${String(retryFor)}`;
  const client = clients.get(name) ?? new Client(flow, { retryFor });
  clients.set(name, client);
  switch (call) {
    case "submit":
      return (await client.submit(argument, options)).id;
    case "map": {
      const results = client.map(argument as unknown[], options);
      const outcomes = [];
      for await (const outcome of results) {
        outcomes.push(outcome);
        if (cancel) break;
      }
      if (cancel) await results.cancel();
      return cancel ? outcomes[0] : outcomes;
    }
    case "batch": {
      const { square, total } = tasksOf(retryFor);
      const inputs = (argument as number[]).map((n) => ({ n }));
      const then = label === undefined ? undefined : total.prepare({ label });
      return (await square.batch(inputs, { ...options, name: batchName, then })).id;
    }
    case "results":
      return Array.fromAsync(tasksOf(retryFor).square.results(argument as string));
    case "batchCounts":
      return client.batch(argument as string).counts();
    case "batchCancel":
      return client.batch(argument as string).cancel();
    case "counts":
      return client.counts(options);
    case "jobs":
      return Array.fromAsync(client.jobs(options));
    case "retryJobs":
      return client.retryJobs(options as RetryFilter);
    case "warnings":
      return warnings;
    case "verify":
      return verifyCallback(argument as Buffer, headers, secret);
    default:
      return client.job(argument as string)[call](options);
  }
}

// It reads this[key], because a Buffer has already been through its toJSON.
function encode(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const original = this[key];
  if (original instanceof Uint8Array) return { bytes: Buffer.from(original).toString("base64") };
  if (!(original instanceof Error)) return value;
  const problem = original instanceof WorkpullingError ? original.problem : undefined;
  const batch = original instanceof Unavailable ? original.batch : undefined;
  return { error: original.name, message: original.message, problem, batch };
}

function decode(_: string, value: unknown): unknown {
  return value instanceof Object && "bytes" in value ? Buffer.from(value.bytes as string, "base64") : value;
}

for await (const line of createInterface({ input: process.stdin })) {
  const request = JSON.parse(line, decode) as Request;
  void perform(request)
    .catch((error: unknown) => error)
    .then((value) => process.stdout.write(JSON.stringify({ number: request.number, value }, encode) + "\n"));
}
process.exit(); // like a crash, with calls in progress
