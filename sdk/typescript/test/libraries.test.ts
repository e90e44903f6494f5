import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { context, propagation, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { CompositePropagator, TraceState, W3CBaggagePropagator, W3CTraceContextPropagator } from "@opentelemetry/core";
import * as Sentry from "@sentry/core";
import { App, batchedWorker, Client, worker } from "../src/index.js";
import { capture, runJob } from "../src/testing.js";
import { intake, serve } from "./support.js";

context.setGlobalContextManager(new AsyncLocalStorageContextManager());
propagation.setGlobalPropagator(
  new CompositePropagator({ propagators: [new W3CTraceContextPropagator(), new W3CBaggagePropagator()] }),
);

// @sentry/node, which is much larger, installs such a strategy.
const scopes = new AsyncLocalStorage<Sentry.Scope>();
const getIsolationScope = () => scopes.getStore() ?? Sentry.getDefaultIsolationScope();
Sentry.setAsyncContextStrategy({
  ...Sentry.getAsyncContextStrategy(Sentry.getMainCarrier()),
  getIsolationScope,
  withIsolationScope: (work) => scopes.run(getIsolationScope().clone(), () => work(getIsolationScope())),
});

const span = { traceId: "a".repeat(32), spanId: "b".repeat(16), traceFlags: 1, traceState: new TraceState("k=v") };
const traceparent = `00-${span.traceId}-${span.spanId}-01`;
const baggage = propagation.createBaggage({ user: { value: "ana" } });
const traced = propagation.setBaggage(trace.setSpanContext(context.active(), span), baggage);
const activeSpan = () => trace.getActiveSpan()?.spanContext().spanId ?? "none";

test("a submission carries the caller's trace, without its baggage", async (t) => {
  const { url, requests } = await intake(t);
  await context.with(traced, () => new Client("f", { url }).submit(1));
  assert.deepEqual(
    [requests[0]?.traceparent, requests[0]?.tracestate, requests[0]?.baggage],
    [traceparent, "k=v", undefined],
  );

  const app = new App("f");
  const task = app.task<number, string>("a", activeSpan);
  using jobs = capture(app);
  for await (const result of context.with(traced, () => task.map([1]))) assert.equal(result, span.spanId);
  await task.submit(1);
  assert.equal((await jobs.run())[0]?.result, "none");
});

test("a handler continues the trace of its own job", async (t) => {
  const batched = batchedWorker(() => setTimeout(5, [activeSpan()]), { maxSize: 1 });
  for (const app of [worker(activeSpan), batched]) {
    const post = await serve(t, app);
    const spans = [traceparent, "", "broken"].map(async (traceparent) => (await post({ traceparent })).text());
    assert.deepEqual(await Promise.all(spans), [span.spanId, "none", "none"]);
  }
});

test("the span of an instrumented server stays the parent", async (t) => {
  const spanId = "c".repeat(16);
  const listener = context.bind(trace.setSpanContext(traced, { ...span, spanId }), worker(activeSpan).listener);
  const post = await serve(t, { listener });
  assert.equal(await (await post({ traceparent })).text(), spanId);
});

test("a Sentry scope has the task's name and what startup set, and nothing of an earlier job", async (t) => {
  function handler() {
    const { transactionName, user, breadcrumbs, tags } = Sentry.getIsolationScope().getScopeData();
    const seen = [transactionName, user, breadcrumbs.length, tags];
    Sentry.getIsolationScope().setUser({ id: "ana" }).addBreadcrumb({ message: "exporting" });
    return seen;
  }
  const app = new App("f", { startup: () => Sentry.setTag("region", "eu") });
  app.task("export", handler);
  const post = await serve(t, app);
  const batched = batchedWorker(() => [handler()], { maxSize: 1 });
  for (let job = 0; job < 2; job++) {
    assert.deepEqual(await (await post({ "ce-type": "export" }, "1")).json(), ["export", {}, 0, { region: "eu" }]);
    assert.deepEqual((await runJob(batched, 1, { flow: "f" })).result, ["f", {}, 0, { region: "eu" }]);
  }
});
