// Submissions on connections that have gone silent.

import assert from "node:assert/strict";
import http from "node:http";
import type { Socket } from "node:net";
import { test, type TestContext } from "node:test";
import { Client } from "../src/index.js";
import { type Answer, intake } from "./support.js";

console.warn = () => undefined;

/** Makes the timeouts for answers 20 times shorter, and returns a function that lists their real seconds. */
function shortenTimeouts(t: TestContext) {
  const original = Reflect.get(http.ClientRequest.prototype, "setTimeout");
  function shortened(this: http.ClientRequest, milliseconds: number, callback?: () => void) {
    return original.call(this, milliseconds / 20, callback);
  }
  const { mock } = t.mock.method(http.ClientRequest.prototype, "setTimeout", shortened);
  return () => mock.calls.map((call) => call.arguments[0] / 1000);
}

test("a submission leaves all connections to a lost producer behind", async (t) => {
  const server = http.createServer();
  const { url, requests } = await intake(t, [], server);
  const client = new Client("f", { url, retryFor: 0 });
  const sockets: Socket[] = [];
  server.on("connection", (socket) => sockets.push(socket));
  await Promise.all([1, 2, 3].map((payload) => client.submit(payload)));
  for (const socket of sockets) socket.write = () => true;

  const timeouts = shortenTimeouts(t);
  await client.submit("first");
  await client.submit("second");
  const [lost, repeat, next] = requests.slice(3);
  assert.deepEqual([lost?.body, repeat?.body, next?.body], ["first", "first", "second"]);
  assert.equal(repeat?.["idempotency-key"], lost?.["idempotency-key"]);
  assert.deepEqual([timeouts(), sockets.length], [[5, 45, 5], 5]);
});

test("only the first silence is cut short, and later tries take no pooled connection", async (t) => {
  const server = http.createServer();
  const { url } = await intake(t, [[503], "hang", "close", [503]], server);
  const sockets: Socket[] = [];
  server.on("request", (request) => sockets.push(request.socket));
  const timeouts = shortenTimeouts(t);
  await new Client("f", { url }).submit(1, { unique: true });
  assert.deepEqual([timeouts(), new Set(sockets).size], [[5, 5, 45, 45, 45], 4]);
});

test("the caller's timeout also ends the repeat", async (t) => {
  const { url, requests } = await intake(t, ["hang", "hang"]);
  shortenTimeouts(t);
  const submission = new Client("f", { url }).submit(1, { id: "mine", timeout: 1 });
  await assert.rejects(submission, { name: "Unavailable", jobId: "mine" });
  assert.equal(requests.length, 2);
});

test("waits and look-ups keep their limits, and a bulk submission is repeated", async (t) => {
  const empty: Answer = [200, {}, "{}"];
  const { url } = await intake(t, [empty, empty, "hang", [403]]);
  const client = new Client("f", { url });
  const timeouts = shortenTimeouts(t);
  await client.job("a").result();
  await client.job("a").status();
  await assert.rejects(client.map([1])[Symbol.asyncIterator]().next(), { name: "AccessDenied" });
  assert.deepEqual(timeouts().slice(0, 4), [15, 45, 5, 45]);
});
