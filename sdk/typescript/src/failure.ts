// Describes an error for the answer to a job.

import { isError } from "./errors.js";

// The flow stores this much of an answer with the attempt.
const STORED_BYTES = 1024;
// It holds the 200 characters of a reason, and leaves room for frames.
const SUMMARY_BYTES = 600;
// The remedy is at the end of such a message.
const MISSING_RIGHT = /workpullingflows\/jobs|jobsMaySubmit/;
const MISSING_RIGHT_BYTES = 900;
const CAUSE_BYTES = 120;
const MAX_ERRORS = 4;

function causesOf(error: Error): Error[] {
  const causes: unknown[] = error instanceof AggregateError ? error.errors : [error.cause];
  return causes.filter(isError);
}

/** Includes the cause, without which "fetch failed" says nothing. */
export function summaryOf(error: Error): string {
  const causes = causesOf(error).map((cause) => cause.message);
  return [error.name, error.message, causes.join("; ")].filter(Boolean).join(": ");
}

function clip(text: string, bytes: number): string {
  if (Buffer.byteLength(text) <= bytes) return text;
  return `${text.slice(0, new TextEncoder().encodeInto(text, new Uint8Array(bytes - 3)).read)}...`;
}

/** Leaves out Node's own frames and the scheme of URLs, to make room for the app's frames. */
function framesOf({ stack }: Error): string[] {
  const frames = String(stack).match(/(?<=^ {4})at .*/gm) ?? [];
  return frames.filter((frame) => !/[ (]node:/.test(frame)).map((frame) => `\n  ${frame.replace("file://", "")}`);
}

/** Returns the summary, followed by the top of the stacks of the error and its causes. The flow stores all of it. */
export function reportOf(error: Error): string {
  const summary = summaryOf(error);
  const missesRight = MISSING_RIGHT.test(summary);
  const maxErrors = missesRight ? 2 : MAX_ERRORS; // more would not fit beside the longer summary
  const errors = new Set([error]);
  for (const each of errors) for (const cause of causesOf(each)) if (errors.size < maxErrors) errors.add(cause);
  const sections = [...errors].map((each) => ({
    text:
      each === error
        ? clip(summary, missesRight ? MISSING_RIGHT_BYTES : SUMMARY_BYTES)
        : clip(`\ncaused by ${each.name}: ${each.message}`, CAUSE_BYTES),
    frames: framesOf(each),
  }));
  const report = (): string => sections.map((section) => section.text).join("");
  // The stacks take turns, so that a deep one leaves room for the top of the others.
  for (let room = STORED_BYTES - Buffer.byteLength(report()); sections.some((section) => section.frames.length);) {
    for (const section of sections) {
      const frame = section.frames.shift() ?? "";
      if (Buffer.byteLength(frame) > room) {
        section.frames = [];
      } else {
        section.text += frame;
        room -= Buffer.byteLength(frame);
      }
    }
  }
  return report();
}
