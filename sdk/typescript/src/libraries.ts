// Gives each job its own scope in Sentry, and carries OpenTelemetry's trace from a submitter to the handler.
// Both libraries keep their state in a global, which their own copies share, so neither is imported.

import { DEFAULT_TYPE, type Job } from "./job.js";

type Headers = Record<string, string>;

interface OpenTelemetry {
  context?: { active(): object; with<T>(context: object, work: () => T): T };
  propagation?: {
    inject(context: object, headers: Headers, setter: typeof traceAccess): void;
    extract(context: object, headers: Job["headers"], getter: typeof traceAccess): object;
  };
}

interface Sentry {
  /** The async context strategy, which Sentry.init sets. */
  acs?: { withIsolationScope?<T>(work: (scope: { setTransactionName?(name: string): void }) => T): T };
}

const OPEN_TELEMETRY = Symbol.for("opentelemetry.js.api.1");
const globals = globalThis as {
  [OPEN_TELEMETRY]?: OpenTelemetry;
  __SENTRY__?: Record<string, Sentry | string>;
};

// A flow forwards only these, and baggage can hold personal data.
const TRACE_HEADERS = ["traceparent", "tracestate"];
const traceAccess = {
  keys: (): string[] => TRACE_HEADERS,
  get: (headers: Job["headers"], name: string): string | undefined => headers[name],
  set(headers: Headers, name: string, value: string): void {
    if (value && TRACE_HEADERS.includes(name)) headers[name] = value;
  },
};

/** Adds the caller's trace to the headers, if there is one, and returns them. */
export function addTrace(headers: Headers): Headers {
  const api = globals[OPEN_TELEMETRY];
  if (api?.context) api.propagation?.inject(api.context.active(), headers, traceAccess);
  return headers;
}

const traceIdOf = (headers: Job["headers"]): string | undefined => headers.traceparent?.split("-")[1];

function withTrace<T>({ headers }: Job, work: () => T): T {
  const api = globals[OPEN_TELEMETRY];
  if (!api?.context || !api.propagation || !headers.traceparent) return work();
  // An instrumented HTTP server has continued the trace already, and its span stays the handler's parent.
  if (headers["workpulling-job-url"] && traceIdOf(addTrace({})) === traceIdOf(headers)) return work();
  return api.context.with(api.propagation.extract(api.context.active(), headers, traceAccess), work);
}

function withSentryScope<T>(job: Job, work: () => T): T {
  const versions = globals.__SENTRY__;
  if (!versions) return work();
  // The first version that was loaded may be a library's, which nobody has initialized.
  const strategy = Object.values(versions).find((sentry): sentry is Sentry => "acs" in (Object(sentry) as object))?.acs;
  if (!strategy?.withIsolationScope) return work();
  return strategy.withIsolationScope((scope) => {
    scope.setTransactionName?.(job.type === DEFAULT_TYPE ? (job.flow ?? job.type) : job.type);
    return work();
  });
}

/** Runs work in the job's trace, and in a copy of the caller's Sentry scopes. */
export function withLibraryScopes<T>(job: Job, work: () => T): T {
  return withTrace(job, () => withSentryScope(job, work));
}
