import { once } from "node:events";
import http from "node:http";
import https from "node:https";
import type { AddressInfo } from "node:net";
import { devNull } from "node:os";
import type { TestContext } from "node:test";
import { format } from "node:util";

// Without a socket, a worker would announce its tasks at the URL of its first job.
process.env.WORKPULLING_WORKER_SOCKET = devNull;

/** Serves until the test ends, and returns the host and the port. */
export async function listen(t: TestContext, server: http.Server) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Returns a function that picks from a list, the same way in every run. */
export function picker(seed: number) {
  return <T>(list: T[]) => list[(seed = (seed * 48271) % 2147483647) % list.length] as T;
}

export type Answer = [status: number, headers?: Record<string, string>, body?: string] | "close" | "hang";

/** Gives the answers in turn, and then stores every job. */
export async function intake(t: TestContext, answers: Answer[] = [], server: http.Server = http.createServer()) {
  const requests: (http.IncomingHttpHeaders & { at: string; path: string; body: string })[] = [];
  server.on("request", (request, response) => {
    const record = { ...request.headers, at: String(performance.now()), path: request.url ?? "", body: "" };
    requests.push(record);
    request.on("data", (part) => (record.body += String(part)));
    const answer = answers.shift() ?? [202, {}, '{"id": "a"}'];
    if (answer === "close") request.socket.destroy();
    else if (answer !== "hang") response.writeHead(answer[0], answer[1]).end(answer[2]);
  });
  return { requests, url: `${server instanceof https.Server ? "https" : "http"}://${await listen(t, server)}` };
}

/** Returns a function that lists the warnings so far. */
export function recordWarnings(t: TestContext) {
  const { mock } = t.mock.method(console, "warn", () => undefined);
  return () => mock.calls.map((call) => format(...call.arguments));
}

/** Serves a worker, and returns a function that sends it a job. */
export async function serve(t: TestContext, { listener }: { listener: http.RequestListener }) {
  const url = `http://${await listen(t, http.createServer(listener))}`;
  // The sidecar takes a task's limits, and leaves the poll for a cancellation unanswered.
  const server = http.createServer((request, response) => {
    if (request.url === "/limits") response.end("{}");
  });
  const sidecar = `http://${await listen(t, server)}`;
  return (headers: Record<string, string> = {}, body?: string) =>
    fetch(url, {
      method: "POST",
      headers: { "ce-workpullingmessageid": "a", "workpulling-job-url": sidecar, ...headers },
      body,
    });
}
