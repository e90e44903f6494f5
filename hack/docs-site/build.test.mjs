import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import fs from "node:fs";
import os from "node:os";
import path from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

// build builds the site of a small repository whose README has the given text.
function build(t, text) {
  const cwd = fs.mkdtempSync(path.join(os.tmpdir(), "docs-site-test-"));
  t.after(() => fs.rmSync(cwd, { recursive: true }));
  for (const [file, content] of Object.entries({
    ".gitignore": "ignored.txt",
    "README.md": `# Home\n\n${text}`,
    "config/flow.yaml": "name: <flow>",
    "docs/README.md": "# Index\n\n## Guides\n\n[Listed](guides/listed.md)",
    "docs/design/inside.md": "# Inside",
    "docs/guides/added.md": "# Added",
    "docs/guides/listed.md": "# Listed\n\n## The `run` command",
    "examples/ocr/README.md": "# OCR",
    "hack/README.md": "# Tools",
    "ignored.txt": "",
  })) {
    fs.mkdirSync(path.dirname(path.join(cwd, file)), { recursive: true });
    fs.writeFileSync(path.join(cwd, file), content);
  }
  execFileSync("git", ["init", "--quiet"], { cwd });
  const script = fileURLToPath(new URL("build.mjs", import.meta.url));
  const { status, stderr } = spawnSync(process.execPath, [script], { cwd, encoding: "utf8" });
  return { status, stderr, read: (file) => fs.readFileSync(path.join(cwd, "dist/docs-site", file), "utf8") };
}

test("links lead to headings, files and folders", (t) => {
  const site = build(t, "[a](docs/guides/listed.md#the-run-command) [b](config/) [c](https://example.com) `[d](code.md)`");
  assert.equal(site.status, 0, site.stderr);
  assert.match(site.read("index.html"), /href="source\/config.html"/);
  assert.match(site.read("source/config.html"), /href="config\/flow.yaml.html"/);
  assert.match(site.read("source/config/flow.yaml.html"), /name: &#60;flow>/);
});

test("a page that the index lacks comes last in its section, and the design comes after the tutorials", (t) => {
  assert.match(build(t, "").read("toc.html"), /Guides.*listed.html.*added.html.*Tutorials.*ocr.*For contributors.*inside.html/s);
});

test("each broken link is reported", (t) => {
  const links = ["gone.md", "docs/guides/listed.md#gone", "#gone", "config/gone.yaml", "config/flow.yaml#gone", "ignored.txt", "../up", "/config"];
  const site = build(t, `![picture](gone.png) ${links.map((link) => `[text](${link})`).join(" ")}`);
  assert.equal(site.status, 1);
  for (const link of ["gone.png", ...links]) {
    assert.ok(site.stderr.includes(`README.md: ${link}: `), `${link} is missing from:\n${site.stderr}`);
  }
});
