// build.mjs builds the Markdown of the repository in the current directory into dist/docs-site, with the mdbook of the PATH.
// It fails if a link has no target or names no heading. Links to other sites are not checked.
//
// Pages keep their paths in the repository, so their relative links need no change. The repository
// has no public address, so each other file or folder that a page links to gets a page in the site too.
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import os from "node:os";
import path from "node:path/posix";

const INDEX = "docs/README.md";
const CONTRIBUTORS = "For contributors";
const IMAGE = /\.(png|jpg|gif|svg)$/;
const LINK = /(<(?:a|img)\b[^>]*? (?:href|src)=")([^"]*)"/g;
const EXTERNAL = /^([a-z]+:|\/\/)/;

const output = path.resolve("dist/docs-site");

// Ignored files are left out, because a link to one would be dead in a fresh clone.
const files = execFileSync("git", ["ls-files", "-z", "--cached", "--others", "--exclude-standard"], { encoding: "utf8" })
  .split("\0")
  .filter((file) => fs.existsSync(file));
const pages = files.filter((file) => file.endsWith(".md") && !/(^|\/)(\.|testdata\/)/.test(file));

const read = (file) => fs.readFileSync(file, "utf8");
const htmlOf = (page) => page.replace(/\.md$/, ".html");
const escapeHTML = (text) => text.replace(/[&<"]/g, (character) => `&#${character.charCodeAt(0)};`);

function write(file, content) {
  fs.mkdirSync(path.dirname(file), { recursive: true });
  fs.writeFileSync(file, content);
}

// sectionOf returns the title under which the navigation lists a page.
function sectionOf(page) {
  if (page.startsWith("examples/")) return "Tutorials";
  if (page === "CHANGELOG.md" || /^(charts|config)\//.test(page)) return "Reference";
  const folder = page.match(/^docs\/([^/]+)\//)?.[1];
  if (!folder || folder === "design") return CONTRIBUTORS;
  return folder[0].toUpperCase() + folder.slice(1).replaceAll("-", " ");
}

// tableOfContents puts pages and sections in the order in which the index first links to them below its introduction.
// Pages that it lacks come last, and those for contributors stand apart.
function tableOfContents() {
  const lists = read(INDEX).replace(/^.*?\n## /s, "");
  const listed = [...lists.matchAll(/\]\(([^)#]+)/g)].map(([, target]) => path.join("docs", target));
  const ordered = new Set([...listed.filter((page) => pages.includes(page)), ...pages]);
  ordered.delete("README.md");
  ordered.delete(INDEX);

  const entry = (page) => `[${read(page).match(/^# (.*)/m)?.[1] ?? page}](${page})`;
  const sections = new Map();
  for (const page of ordered) {
    const title = sectionOf(page);
    sections.set(title, [...(sections.get(title) ?? []), `  - ${entry(page)}`]);
  }
  const section = (title) => [`- [${title}]()`, ...(sections.get(title) ?? [])];
  const forUsers = [...sections.keys()].filter((title) => title !== CONTRIBUTORS);
  const lines = [`- ${entry("README.md")}`, `- ${entry(INDEX)}`, ...forUsers.flatMap(section), "\n---\n", ...section(CONTRIBUTORS)];
  return lines.join("\n");
}

function runMdBook() {
  const book = fs.mkdtempSync(path.join(os.tmpdir(), "docs-site-"));
  const copy = (from, to) => fs.cpSync(from, path.join(book, to));
  try {
    for (const file of ["book.toml", "site.css", "diagrams.js"]) {
      copy(new URL(file, import.meta.url), file);
    }
    copy(new URL("node_modules/@mermaid-js/tiny/dist/mermaid.tiny.js", import.meta.url), "src/mermaid.js");
    for (const file of [...pages, ...files.filter((file) => IMAGE.test(file))]) {
      copy(file, `src/${file}`);
    }
    write(path.join(book, "src/SUMMARY.md"), tableOfContents());
    execFileSync("mdbook", ["build", book, "--dest-dir", output], { stdio: "inherit", env: { ...process.env, MDBOOK_LOG: "warn" } });
  } finally {
    fs.rmSync(book, { recursive: true });
  }
}

// publishSource writes a page that shows a file or lists a folder, and returns the page's path in the site.
// It returns undefined if the repository has no such file or folder.
function publishSource(name) {
  if (pages.includes(name)) return htmlOf(name);
  const page = `source/${name}.html`;
  if (fs.existsSync(path.join(output, page))) return page;

  let body;
  if (files.includes(name)) {
    const text = read(name);
    body = text.includes("\0") ? "<p>This is a binary file.</p>" : `<pre>${escapeHTML(text)}</pre>`;
  } else {
    const below = files.filter((file) => file.startsWith(`${name}/`));
    if (below.length === 0) return undefined;
    const children = new Set(below.map((file) => file.slice(name.length + 1).split("/")[0]));
    const items = [...children].map((child) => {
      const address = path.relative(path.dirname(page), publishSource(`${name}/${child}`));
      return `<li><a href="${encodeURI(address)}">${escapeHTML(child)}</a></li>`;
    });
    body = `<ul>${items.join("")}</ul>`;
  }
  const title = escapeHTML(name);
  const head = `<!doctype html><meta charset="utf-8"><meta name="color-scheme" content="light dark"><title>${title}</title>`;
  write(path.join(output, page), `${head}<body style="font-family: sans-serif; margin: 2em"><h1>${title}</h1>${body}`);
  return page;
}

// resolveLink returns the address that a link on a built page must have in the site, or throws if the link is broken.
function resolveLink(html, link) {
  const [file, anchor] = link.split("#").map(decodeURIComponent);
  const target = file === "" ? html : path.join(path.dirname(html), file).replace(/\/$/, "");
  if (file.startsWith("/")) throw new Error("the path must be relative");
  if (pages.some((page) => htmlOf(page) === target)) {
    if (anchor && !read(path.join(output, target)).includes(` id="${anchor}"`)) throw new Error("no such heading");
    return link;
  }
  if (IMAGE.test(target) && files.includes(target)) return link;
  const source = publishSource(target);
  if (!source) throw new Error("no such file");
  if (anchor) throw new Error("only pages have headings");
  return encodeURI(path.relative(path.dirname(html), source));
}

// resolveLinks corrects the links in the text of a built page, and returns a message for each broken one.
function resolveLinks(page) {
  const html = htmlOf(page);
  const problems = [];
  const resolve = (tag, start, link) => {
    try {
      return EXTERNAL.test(link) ? tag : `${start}${resolveLink(html, link)}"`;
    } catch (error) {
      problems.push(`${page}: ${link.replace(/\.html(#|$)/, ".md$1")}: ${error.message}`);
      return tag;
    }
  };
  const built = path.join(output, html);
  const resolved = read(built).replace(/<main>.*<\/main>/s, (main) => main.replace(LINK, resolve));
  write(built, resolved);
  return problems;
}

runMdBook();
const problems = pages.flatMap(resolveLinks);
if (problems.length > 0) {
  console.error(`Broken links:\n${problems.join("\n")}`);
  process.exit(1);
}
// mdBook's own index.html is a copy of the first page from before its links were resolved.
fs.copyFileSync(path.join(output, "README.html"), path.join(output, "index.html"));
console.log(`✓ built ${pages.length} pages; open ${path.join(output, "index.html")}`);
