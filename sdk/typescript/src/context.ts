// Knows which job the running code belongs to, and attributes what the code logs to that job.

import { AsyncLocalStorage } from "node:async_hooks";
import { format } from "node:util";
import { isError } from "./errors.js";
import type { Attempt, Job } from "./job.js";

export interface Scope {
  job?: Attempt;
  /** The scope is that of a startup which has not returned yet. */
  starting?: boolean;
}

interface Shared {
  storage: AsyncLocalStorage<Scope>;
  tagsConsole?: true;
  keepsOutput?: true;
}

// A library with its own copy of the SDK must see the same job, and must not tag a line again.
const globals = globalThis as Record<symbol, Shared | undefined>;
const shared = (globals[Symbol.for("workpulling.context")] ??= { storage: new AsyncLocalStorage() });

/**
 * Returns the job whose handler or hook is running, also after an await.
 *
 * It returns undefined outside a job, and in a batched call with several jobs.
 */
export function currentJob(): Job | undefined {
  return shared.storage.getStore()?.job;
}

/** Reports whether a worker has started the calling code. That includes a batched call with several jobs. */
export const inWorker = (): boolean => shared.storage.getStore() !== undefined;

export const inStartup = (): boolean => shared.storage.getStore()?.starting === true;

/**
 * Makes scope.job the current job of work, and of all that it starts. Clear it when the job has ended: a connection
 * or a timer that the job has opened keeps the scope, and serves later jobs.
 */
export function withScope<T>(scope: Scope, work: () => T): T {
  return shared.storage.run(scope, work);
}

function isJsonObject(line: string): boolean {
  try {
    return /^\{\s*"/.test(line) && Boolean(JSON.parse(line));
  } catch {
    return false;
  }
}

function tagOf(id: string): string {
  const escaped = id.replace(/\p{Cc}/gu, (control) => `\\x${control.charCodeAt(0).toString(16).padStart(2, "0")}`);
  return `[job ${escaped}] `;
}

const memberOf = (tag: string): string => `,"workpulling":${JSON.stringify(tag)}`;

/** Marks each line as `workpulling logs --job` expects. A JSON object gets a member, so that it stays JSON. */
function tagLines(text: string, id: string): string {
  const tag = tagOf(id);
  const tagLine = (line: string): string =>
    isJsonObject(line) ? `${line.trimEnd().slice(0, -1)}${memberOf(tag)}}` : tag + line;
  return text.split("\n").map(tagLine).join("\n");
}

/** Returns the arguments that print text. Sentry looks for an Error among them, which %c takes without printing it. */
function keepError(text: string, parts: unknown[]): unknown[] {
  // Only with Sentry, because a logger that replaces console may not know %c.
  const error = "__SENTRY__" in globalThis && parts.find(isError);
  return error ? [`${text.replaceAll("%", "%%")}%c`, error] : [text];
}

/** Wraps the methods of console that its others, such as table and trace, write through. */
export function tagConsole(): void {
  if (shared.tagsConsole) return;
  shared.tagsConsole = true;
  let writing = false; // an app's own method may call another
  for (const level of ["debug", "log", "info", "warn", "error"] as const) {
    const write = console[level].bind(console);
    console[level] = (...parts: unknown[]) => {
      const job = currentJob();
      if (!job || writing) {
        write(...parts);
        return;
      }
      writing = true;
      try {
        write(...keepError(tagLines(format(...parts), job.id), parts));
      } finally {
        writing = false;
      }
    };
  }
}

/** Copies what a job writes to standard output and error into its log, without the tags. */
export function keepOutput(): void {
  if (shared.keepsOutput) return;
  shared.keepsOutput = true;
  for (const stream of [process.stdout, process.stderr]) {
    const write = stream.write.bind(stream) as (...parts: unknown[]) => boolean;
    stream.write = (chunk: unknown, ...rest: unknown[]) => {
      const job = shared.storage.getStore()?.job;
      if (job?.log && typeof chunk === "string") {
        const tag = tagOf(job.id);
        job.log.append(Buffer.from(chunk.replaceAll(memberOf(tag), "").replaceAll(tag, "")));
      } else if (chunk instanceof Uint8Array) {
        job?.log?.append(chunk);
      }
      return write(chunk, ...rest);
    };
  }
}
