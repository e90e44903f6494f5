import assert from "node:assert/strict";
import { AsyncResource } from "node:async_hooks";
import { once } from "node:events";
import http from "node:http";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { worker } from "../src/index.js";
import { JobLog } from "../src/job-log.js";
import { listen, serve } from "./support.js";

process.stderr.write = () => true;

test("a log sends only its end, repeats it after a failure, and leaves the rest to the answer", async (t) => {
  const sidecar = http.createServer();
  const log = new JobLog(`http://${await listen(t, sidecar)}`, 4);
  const receive = async (offset: number, body: string) => {
    const [request, response] = (await once(sidecar, "request")) as [http.IncomingMessage, http.ServerResponse];
    assert.deepEqual([request.url, await text(request)], [`/log?offset=${offset}`, body]);
    return response;
  };
  for (const digit of "0123456789") log.append(Buffer.from(digit));
  (await receive(6, "6789")).writeHead(500).end();
  const pending = await receive(6, "6789");
  log.append(Buffer.from("a"));
  pending.end();
  await receive(10, "a");
  assert.equal(log.close(), `10 ${btoa("a")}`);
});

test("an answer has only its own job's output, if the flow keeps logs", async (t) => {
  let leftover: (() => void) | undefined;
  const app = worker(() => {
    leftover?.();
    leftover = AsyncResource.bind(() => console.error("late"));
    console.error('{"n":1}');
    process.stderr.write(Buffer.from("bytes"));
  });
  const post = await serve(t, app);
  const want = `0 ${btoa('{"n":1}\nbytes')}`;
  for (const limit of ["99", "99", "0"]) {
    const { headers } = await post({ "workpulling-max-log-bytes": limit });
    assert.equal(headers.get("workpulling-log"), limit === "0" ? null : want);
  }
});
