// Integers from other languages that a number cannot hold.

import assert from "node:assert/strict";
import { test } from "node:test";
import { decodePayload, JSON_TYPE } from "../src/codec.js";
import { Client } from "../src/index.js";
import { type Answer, intake, picker } from "./support.js";

const decode = (text: string): unknown => decodePayload({ body: Buffer.from(text), contentType: JSON_TYPE }, {});

test("a payload is rejected exactly if the digits of an integer would change", () => {
  const pick = picker(1);
  const exact = ["9007199254740991", "-9007199254740992", "1000000000000000000", "0.1234567890123456789", "1e300"];
  const texts = ['"1234567890123456789"', '"\\"1234567890123456789"', '"\\\\"', "1234567890123456789.5"];
  const rounded = ["9007199254740993", "-1234567890123456789", "1".repeat(400)];
  for (let round = 0; round < 1000; round++) {
    const parts = Array.from({ length: 3 }, () => pick([...exact, ...texts, ...rounded]));
    const text = `{"12345678901234567891": [${parts.join(pick([",", ",\n "]))}]}`;
    if (parts.some((part) => rounded.includes(part))) {
      assert.throws(() => decode(text), { name: "Reject", message: /^\D*2 \*\* 53\D*string$/ }, text);
    } else {
      assert.deepEqual(decode(text), JSON.parse(text));
    }
  }
});

test("a deeply nested payload with a long integer is read", () => {
  assert.ok(Array.isArray(decode(`${"[".repeat(10_000)}1000000000000000${"]".repeat(10_000)}`)));
});

test("a result with an inexact integer is unavailable, alone and in a batch", async (t) => {
  const result = '{"id": 1234567890123456789}';
  const page = { items: [{ id: "a", state: "confirmed", result, contentType: JSON_TYPE }], total: 1 };
  const answers: Answer[] = [result, JSON.stringify(page)].map((body) => [200, { "content-type": JSON_TYPE }, body]);
  const client = new Client("f", { url: (await intake(t, answers)).url });
  const unavailable = /ResultUnavailable: the job a has succeeded.*2 \*\* 53/;
  await assert.rejects(client.job("a").result(), unavailable);
  assert.match(String((await client.batchResults("b").next()).value), unavailable);
});
