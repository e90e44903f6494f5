// Serves or submits the tasks of test/sdk/languages_test.go. languages.py is the same.

import assert from "node:assert/strict";
import { App } from "workpulling";

const [role, flow = ""] = process.argv.slice(2);
const app = new App(flow);

const send = app.task("send", (mail: { to: string; copies: number[] }) => ({ ...mail, language: "typescript" }));
const echo = app.task("echo", ({ text }: { text: string }) => text);
const ping = app.task("ping", (): unknown => undefined);

if (role === "serve") {
  await app.run();
} else {
  const mail = { to: "Zoë", copies: [1, 2] };
  assert.deepEqual(await (await send.submit(mail)).result(), { ...mail, language: flow });
  for (const text of ["<café>\n", '"quoted"', "7", "null", ""]) {
    assert.equal(await (await echo.submit({ text })).result(), text);
  }
  assert.equal(await (await ping.submit()).result(), undefined);
}
