// Sentry wraps console before the worker does, as in an app. That needs a process of its own.

import assert from "node:assert/strict";
import { test } from "node:test";
import { format } from "node:util";
import * as Sentry from "@sentry/core";
import { nodeStackLineParser, ServerRuntimeClient } from "@sentry/core/server";
import { batchedWorker, worker } from "../src/index.js";
import { serve } from "./support.js";

const printed: string[] = [];
console.error = (...parts: unknown[]) => void printed.push(format(...parts));

const events: Sentry.Event[] = [];
Sentry.initAndBind(ServerRuntimeClient, {
  dsn: "http://key@127.0.0.1/1",
  integrations: [Sentry.captureConsoleIntegration({ levels: ["error"] })],
  stackParser: Sentry.createStackParser(nodeStackLineParser()),
  transport: () => ({ send: () => Promise.resolve({}), flush: () => Promise.resolve(true) }),
  beforeSend(event: Sentry.ErrorEvent) {
    events.push(event);
    return null;
  },
});

function charge(): never {
  throw new RangeError("100%s over");
}

test("a failure reaches Sentry as an exception with its frames, and is printed once", async (t) => {
  for (const app of [worker(charge), batchedWorker(charge, { maxSize: 1 })]) {
    await serve(t, app).then((post) => post());
    await Sentry.flush();

    const [thrown, ...others] = events.splice(0).map((event) => event.exception?.values?.[0]);
    assert.deepEqual([thrown?.type, thrown?.value, others], ["RangeError", "100%s over", []]);
    assert.match(thrown?.stacktrace?.frames?.at(-1)?.function ?? "", /charge/);
    assert.match(printed.splice(0).join(), /^\[job a\] .*RangeError: 100%s over(\n\[job a\] +at [^%\n]*)+$/);
  }
});
