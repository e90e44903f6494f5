import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

test("no modules import each other, even for types", () => {
  const checked = new Set<string>();
  function visit(name: string, importers: string[]): void {
    const chain = [...importers, name];
    assert.ok(!importers.includes(name), `${chain.join(" > ")} is a cycle; move what they share to another module`);
    if (checked.has(name)) return;
    checked.add(name);
    const source = readFileSync(new URL(`../src/${name}.ts`, import.meta.url), "utf8");
    for (const imported of source.match(/(?<="\.\/)[\w-]+(?=\.js")/g) ?? []) visit(imported, chain);
  }
  visit("index", []);
  visit("testing", []);
  assert.ok(checked.has("recorder"));
});
