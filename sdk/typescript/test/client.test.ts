// What a real run does not do on demand. test/sdk has the rest.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHmac } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { tmpdir } from "node:os";
import { test, type TestContext } from "node:test";
import { locate, type Location, podFiles } from "../src/connection.js";
import { Client, verifyCallback } from "../src/index.js";
import { WarningLog } from "../src/warning.js";
import { type Answer, intake, picker, recordWarnings } from "./support.js";

console.warn = () => undefined;

const startDirectory = process.cwd();

function enterTemporaryDirectory(t: TestContext) {
  const dir = mkdtempSync(`${tmpdir()}/sdk-`);
  process.chdir(dir);
  t.after(() => {
    process.chdir(startDirectory);
    rmSync(dir, { recursive: true });
  });
}

test("default ids are UUIDs that begin with the time", async (t) => {
  const { url, requests } = await intake(t, []);
  const began = Date.now();
  await new Client("f", { url }).submit(1);
  await new Client("f", { url }).submit(1);
  const [first, second] = requests.map((request) => String(request["idempotency-key"]));
  assert.notEqual(first, second);
  assert.match(String(first), /^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
  const time = parseInt(String(first).replace("-", "").slice(0, 12), 16);
  assert.ok(began <= time && time <= Date.now(), first);
});

test("retries keep the id and obey Retry-After", async (t) => {
  const { url, requests } = await intake(t, [[429, { "retry-after": "1" }], "close", [502, {}, "<html>"], [401]]);
  assert.equal((await new Client("f", { url }).submit(1)).id, "a");
  assert.deepEqual([requests.length, new Set(requests.map((request) => request["idempotency-key"])).size], [5, 1]);
  assert.ok(Number(requests[1]?.at) - Number(requests[0]?.at) >= 990);
});

test("errors have a type and the id", async (t) => {
  const cases: [Answer, string][] = [
    [[503, { "retry-after": "600" }], "Unavailable"],
    [[403, {}, "null"], "AccessDenied"],
    [[302, { location: "/login" }], "InvalidRequest"],
  ];
  for (const [answer, name] of cases) {
    const { url } = await intake(t, [answer]);
    await assert.rejects(new Client("f", { url }).submit(1, { id: "mine" }), { name, jobId: "mine" });
  }
});

test("a signal ends a request and a pause", async (t) => {
  for (const answer of ["hang", [503, { "retry-after": "60" }]] satisfies Answer[]) {
    const { url } = await intake(t, [answer]);
    const result = new Client("f", { url }).job("a").result({ signal: AbortSignal.timeout(50) });
    await assert.rejects(result, { name: "TimeoutError" });
  }
});

test("concurrent calls share connections and a signal", async (t) => {
  const server = http.createServer();
  const client = new Client("f", { url: (await intake(t, [], server)).url });
  const { signal } = new AbortController();
  const events: string[] = [];
  server.on("connection", () => events.push("connection"));
  process.once("warning", (warning) => events.push(warning.name));
  await Promise.all(Array.from({ length: 300 }, () => client.submit(1, { signal })));
  assert.deepEqual(events, Array(32).fill("connection"));
});

test("map says whether it resumes its batch", async (t) => {
  for (const resume of [false, true]) {
    const { url, requests } = await intake(t, [[404], [403]]);
    const results = new Client("f", { url }).map([1], { batch: "may", resume });
    await assert.rejects(results[Symbol.asyncIterator]().next(), { name: "AccessDenied" });
    const headers = requests[1];
    assert.deepEqual([headers?.["workpulling-resume"], headers?.["workpulling-cancellations"]], [String(resume), "0"]);
  }
});

test("map submits the payloads before a failure of their source", async (t) => {
  const { url, requests } = await intake(t, [[207, {}, '[{"id": "a", "status": 202}]']]);
  function* payloads() {
    yield 1;
    throw new Error("broken");
  }
  await assert.rejects(new Client("f", { url }).map(payloads())[Symbol.asyncIterator]().next(), /broken/);
  assert.equal(requests.length, 1);
});

test("a warning is logged once, and then rarely", (t) => {
  const [logged, warnings] = [recordWarnings(t), new WarningLog("f")];
  const reports = { 1: undefined, 2: "a", 3: "b", 302: "a", 303: "c", 304: "d", 9998: "c", 9999: 7 };
  let now = 0;
  t.mock.method(performance, "now", () => now);
  for (const [seconds, warning] of Object.entries(reports)) {
    now = 1000 * Number(seconds);
    warnings.report({ warning });
  }
  assert.deepEqual(logged(), ["workpulling: flow f: a", "workpulling: flow f: c"]);
});

test("result and wait log the warning of their job", async (t) => {
  const logged = recordWarnings(t);
  for (const warning of ["it fails", undefined]) {
    const unfinished: Answer = [409, {}, JSON.stringify({ type: "not-finished", warning })];
    const job = (state: string): Answer => [200, {}, JSON.stringify({ state, warning })];
    const { url } = await intake(t, [unfinished, unfinished, [200, {}, "done"], job("stored"), job("cancelled")]);
    assert.equal(String(await new Client("f", { url }).job("a").result()), "done");
    assert.equal((await new Client("f", { url }).job("a").wait()).state, "cancelled");
  }
  assert.deepEqual(logged(), Array(2).fill("workpulling: flow f: it fails"));
});

test("map logs the warning of its batch, and does without it", async (t) => {
  const logged = recordWarnings(t);
  const page = (state: string): Answer => [200, {}, JSON.stringify({ items: [{ id: "a", state, result: "done" }] })];
  // Each request seems to take a second, so that a sweep is always due.
  let now = 0;
  t.mock.method(performance, "now", () => now);
  for (const batch of [
    [200, {}, '{"warning": "they fail"}'],
    [200, {}, "{}"],
    [403],
    [503],
    "close",
  ] satisfies Answer[]) {
    const stored: Answer = [207, {}, '[{"id": "a", "status": 202}]'];
    const server = http.createServer().on("request", () => (now += 1000));
    const { url, requests } = await intake(
      t,
      [stored, [200, {}, "{}"], page("stored"), batch, [200, {}, "{}"], page("confirmed")],
      server,
    );
    const results = [];
    for await (const result of new Client("f", { url }).map([1])) results.push(String(result));
    assert.deepEqual([results, requests.length], [["done"], 6]);
  }
  assert.deepEqual(logged(), ["workpulling: flow f: they fail"]);
});

test("a timeout ends a submission that has no answer, no connection or no room", async (t) => {
  const { url } = await intake(t, Array<Answer>(34).fill("hang"));
  const client = new Client("f", { url });
  const stop = new AbortController();
  const others = Array.from({ length: 31 }, () => client.submit(1, { signal: stop.signal }));
  const timedOut = { name: "Unavailable", jobId: "mine", message: /timed out/ };
  await assert.rejects(client.submit(1, { id: "mine", timeout: 0.05 }), timedOut);
  others.push(client.submit(1, { signal: stop.signal }));
  await assert.rejects(client.submit(1, { id: "mine", timeout: 0.05 }), timedOut);
  stop.abort();
  await Promise.allSettled(others);

  const full = await intake(t, [[429, { "retry-after": "60" }, '{"title": "full"}']]);
  await assert.rejects(new Client("f", { url: full.url }).submit(1, { timeout: 30 }), {
    name: "Unavailable",
    message: "full",
  });
});

test("a batch is filled, closed and read", async (t) => {
  const page = (next: number | undefined, ...items: object[]): Answer => [
    200,
    {},
    JSON.stringify({ items, next, total: 6 }),
  ];
  const failures = ["dead-lettered", "cancelled", "stored", "unknown"].map((state) => ({ id: state, state }));
  const { url, requests } = await intake(t, [
    [201, {}, '{"id": "a"}'],
    [200, {}, "{}"],
    page(1, { id: "a", state: "confirmed", result: "[1]", contentType: "application/json" }),
    page(2),
    page(undefined, { id: "large", state: "confirmed", error: "too large" }, ...failures),
    [404, {}, '{"type": "no-such-batch"}'],
  ]);
  const client = new Client("f", { url });
  await client.submit(1, { batch: "mä/y" });
  await client.closeBatch("mä/y");
  const outcomes = [];
  for await (const [id, outcome] of client.batchResults("mä/y")) {
    outcomes.push([id, outcome instanceof Error ? outcome.name : outcome]);
  }
  assert.deepEqual(Object.fromEntries(outcomes), {
    a: [1],
    large: "ResultUnavailable",
    "dead-lettered": "JobFailed",
    cancelled: "JobCancelled",
    stored: "NotFinished",
    unknown: "ResultUnavailable",
  });
  assert.equal(requests[0]?.["workpulling-batch"], "m%C3%A4%2Fy");
  assert.deepEqual(
    requests.slice(1).map((request) => request.path.replace("/v1/flows/f/batches/m%C3%A4%2Fy/", "")),
    ["close?create=true", ...[0, 1, 2].map((after) => `results?after=${after}&limit=1000`)],
  );
  await assert.rejects(client.closeBatch("empty"), { name: "NotFound", problem: "no-such-batch" });
});

test("a map that is never read warns", async (t) => {
  const logged = recordWarnings(t);
  const client = new Client("f", { url: (await intake(t, [[403]])).url });
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const read = client.map([1])[Symbol.asyncIterator]().next();
  client.map([1]);
  client.map([]);
  t.mock.timers.tick(1000);
  t.mock.timers.reset();
  assert.match(logged().join("\n"), /^workpulling: flow f: a map has not been read.*$/);
  await assert.rejects(read, { name: "AccessDenied" });
});

test("options become headers", async (t) => {
  const { url, requests } = await intake(t);
  await new Client("f", { url }).submit(1, { key: "ä\n", notBefore: new Date(0), expires: 1e-7, replace: false });
  assert.deepEqual(
    Object.entries(requests[0] ?? {}).filter(([name]) => name.startsWith("workpulling")),
    [
      ["workpulling-key", "%C3%A4%0A"],
      ["workpulling-not-before", "1970-01-01T00:00:00.000Z"],
      ["workpulling-expires", "0.000s"],
    ],
  );
});

test("the token and the CA rotate", async (t) => {
  enterTemporaryDirectory(t);
  const server = https.createServer();
  const { url, requests } = await intake(t, [], server);
  const client = new Client("f", { url, tokenFile: "token", caFile: "ca", retryFor: 0 });
  const command =
    "req -x509 -newkey ed25519 -nodes -subj /CN=ca -addext subjectAltName=IP:127.0.0.1 -keyout key -out ca";
  for (const token of ["first", "second"]) {
    execFileSync("openssl", command.split(" "), { stdio: "pipe" });
    server.setSecureContext({ key: readFileSync("key"), cert: readFileSync("ca") });
    server.closeAllConnections();
    writeFileSync("token", `\ufeff${token}\r\n`);
    await client.submit(1);
  }
  await assert.rejects(new Client("f", { url, retryFor: 0 }).submit(1), {
    name: "Unavailable",
    message: /certificate/,
  });
  process.env.NODE_TLS_REJECT_UNAUTHORIZED = "0";
  t.after(() => delete process.env.NODE_TLS_REJECT_UNAUTHORIZED);
  execFileSync("openssl", command.split(" "), { stdio: "pipe" }); // a CA that has not signed the server's certificate
  await assert.rejects(client.submit(1), { name: "Unavailable", message: /certificate/ });
  assert.equal(requests.map((request) => request.authorization).join(), "Bearer first,Bearer second");
});

test("the error says to start a stopped run", async () => {
  const client = new Client("f", { socket: "missing.sock", retryFor: 0 });
  await assert.rejects(client.submit(1), { name: "Unavailable", message: /start `workpulling run`/ });
});

test("the client finds its flow", (t) => {
  Object.assign(podFiles, { token: "token", ca: "ca", namespace: "namespace", socket: "socket" });
  delete process.env.KUBERNETES_SERVICE_HOST;
  delete process.env.WORKPULLING_INTAKE_SOCKET;
  const claims = Buffer.from(JSON.stringify({ "kubernetes.io": { namespace: "shop" } })).toString("base64url");
  const cases: [string, Location, string | RegExp][] = [
    ["token ca", {}, "https://f-intake.shop.svc token"],
    ["token ca workpulling-data", { namespace: "bank" }, "https://f-intake.bank.svc token"],
    ["ca namespace", {}, "https://f-intake.front.svc"],
    ["token ca", { url: "http://proxy/" }, "http://proxy"],
    ["socket", {}, "./socket"],
    ["workpulling-data", {}, "./workpulling-data/run/intake.sock"],
    ["token", {}, /workpulling connect/],
    ["other", {}, /workpulling run/],
  ];
  for (const [files, given, want] of cases) {
    enterTemporaryDirectory(t);
    for (const name of files.split(" ")) writeFileSync(name, name === "token" ? `a.${claims}.c` : "front");
    if (want instanceof RegExp) {
      assert.throws(() => locate("f", given), { name: "ConfigurationError", message: want });
      continue;
    }
    const { url, socket, tokenFile = "" } = locate("f", given);
    assert.equal(`${socket?.replace(process.cwd(), ".") ?? url.origin} ${tokenFile}`.trim(), want);
  }
  assert.throws(() => new Client("f", { namespace: "example.com/" }), /not the name/);
});

test("callbacks", () => {
  const [old = "", current = ""] = ["o", "n"].map((key) => `whsec_${btoa(key.repeat(24))}`);
  const signed = (age: number) => {
    const timestamp = String(Math.round(Date.now() / 1000) - age);
    const mac = createHmac("sha256", "n".repeat(24)).update(`a.${timestamp}.{}`).digest("base64");
    return { "Webhook-Id": "a", "Webhook-Timestamp": timestamp, "Webhook-Signature": `v1,x v1,${mac}` };
  };
  const refuses = (headers: Record<string, string>, secret: string, name = "InvalidSignature") =>
    assert.throws(() => verifyCallback("{}", headers, secret), { name });

  assert.deepEqual(verifyCallback(Buffer.from("{}"), new Headers(signed(0)), `\ufeff${old}\r\n${current}\r\n`), {});
  refuses(signed(0), old);
  refuses(signed(400), current);
  refuses(signed(-400), current);
  refuses(signed(0), "", "ConfigurationError");
  const pick = picker(1);
  for (let round = 0; round < 2000; round++) {
    const text = Array.from({ length: pick([0, 1, 10, 47]) }, () => pick("v1, .9²é\ud800".split(""))).join("");
    refuses({ ...signed(0), [pick(Object.keys(signed(0)))]: text }, current);
  }
});

test("a type is any printable text", async (t) => {
  const { url, requests } = await intake(t);
  const client = new Client("f", { url });
  for (const type of ["", " a", "a\n"]) {
    await assert.rejects(client.submit(1, { type }), /the type/);
    assert.throws(() => client.map([1], { type }), /the type/);
  }
  await client.submit(1, { type: "é/a" });
  assert.deepEqual(
    requests.map((request) => request["workpulling-type"]),
    ["%C3%A9%2Fa"],
  );
});
