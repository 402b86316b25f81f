import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { arrowRule, arrows } from "./tidy/arrows.ts";
import { circleRule } from "./tidy/circles.ts";
import { citationRule, errorPageRule, linkRule, metricsPageRule, readmeRule } from "./tidy/docs.ts";
import { leftoverRule } from "./tidy/leftovers.ts";
import { type Finding, Project, type Rule } from "./tidy/project.ts";
import { purityRule } from "./tidy/purity.ts";
import { type RatchetFile, updated } from "./tidy/ratchet.ts";
import { headerRule, sizeRule, syntaxRule, tightened } from "./tidy/size.ts";
import { glossaryRule, plainWordRule } from "./tidy/words.ts";
import { columnRule, wrapped } from "./tidy/wrap.ts";

/** Findings as "path:line message", the way a person reads them. */
function check(rule: Rule, files: Readonly<Record<string, string>>): string[] {
  return rule(Project.of(files)).map(({ path, line, message }: Finding) => `${path}:${line ?? "-"} ${message}`);
}

const body = (lineCount: number): string => "  use();\n".repeat(lineCount);

test("no package imports one above it", () => {
  expect(check(arrowRule, { "packages/core/src/a.ts": 'import { x } from "@cfs/rpc";' })).toEqual([
    "packages/core/src/a.ts:1 core may not import rpc (the arrows are in scripts/tidy/arrows.ts)",
  ]);
  expect(check(arrowRule, { "packages/rpc/src/a.ts": 'import { x } from "@cfs/core";\nimport "./b.ts";' })).toEqual([]);
});

test.each([
  'export * from "@cfs/rpc";',
  'export { x } from "@cfs/rpc";',
  'await import("@cfs/rpc");',
  'type T = import("@cfs/rpc").T;',
  'import type { T } from "@cfs/rpc";',
])("an arrow is seen in %s", (text) => {
  expect(check(arrowRule, { "packages/vfs/src/a.ts": text })).toHaveLength(1);
});

test("nobody reaches into another package, by name or by path", () => {
  expect(check(arrowRule, { "packages/rpc/src/a.ts": 'import "@cfs/core/src/codec.ts";\nimport "../../core/src/codec.ts";' })).toEqual([
    "packages/rpc/src/a.ts:1 imports the inside of another package: @cfs/core/src/codec.ts",
    "packages/rpc/src/a.ts:2 leaves its package by a relative import: ../../core/src/codec.ts",
  ]);
});

test("the testkit is for tests only", () => {
  const text = 'import "@cfs/testkit";';
  expect(check(arrowRule, { "packages/vfs/src/a.test.ts": text })).toEqual([]);
  expect(check(arrowRule, { "packages/vfs/src/a.ts": text })).toHaveLength(1);
});

test("package.json and tsconfig references follow the same arrows", () => {
  expect(
    check(arrowRule, {
      "packages/vfs/package.json": '{"dependencies":{"@cfs/core":"workspace:*","@cfs/rpc":"workspace:*","yaml":"1"}}',
      "packages/vfs/tsconfig.json": '{"references":[{"path":"../core"},{"path":"../../native"}]}',
      "packages/novel/package.json": "{}",
    }),
  ).toEqual([
    "packages/novel/package.json:- package novel has no arrows yet: add it to scripts/tidy/arrows.ts",
    "packages/vfs/package.json:- vfs may not depend on rpc",
    "packages/vfs/tsconfig.json:- vfs may not depend on native",
  ]);
});

test("the arrows have no cycle", () => {
  const visit = (name: string, above: readonly string[]): void => {
    expect(above).not.toContain(name);
    for (const next of arrows[name] ?? []) visit(next, [...above, name]);
  };
  for (const name of Object.keys(arrows)) visit(name, []);
});

test("only the program of a front end reaches a cluster", () => {
  const text = 'import "@cfs/client";';
  expect(check(arrowRule, { "packages/nfs/src/gateway/a.ts": text, "packages/nfs/src/v4/a.ts": text })).toEqual([
    "packages/nfs/src/v4/a.ts:1 only gateway/ and store/ of nfs may import client",
  ]);
});

test("the folders of the server form no circle, also not through types", () => {
  const files = { "packages/server/src/a.ts": 'import "./http/b.ts";', "packages/server/src/http/b.ts": 'import "../admin/c.ts";' };
  expect(check(circleRule, files)).toEqual([]);
  expect(check(circleRule, { ...files, "packages/server/src/admin/c.ts": 'import type { T } from "../d.ts";' })).toContain(
    "packages/server/src/admin/c.ts:1 this import of src/ is part of a circle that leads back to src/admin/",
  );
});

test("no part of the engine imports the engine, but its tests may", () => {
  const text = 'import type { Engine } from "../engine.ts";';
  const files = Object.fromEntries(["front/a.ts", "front/a.test.ts", "testing/a.ts"].map((path) => [`packages/engine/src/${path}`, text]));
  expect(check(circleRule, files)).toEqual(["packages/engine/src/front/a.ts:1 a part may not import the engine; name its ports"]);
});

test("the layers of the engine import only downwards, also their types", () => {
  const findings = (path: string, specifier: string): readonly string[] =>
    check(circleRule, { [`packages/engine/src/${path}`]: `import type { T } from "${specifier}";` });
  expect(findings("features/trash/a.ts", "../../shards/b.ts")).toEqual([]);
  expect(findings("upkeep/pack/a.ts", "../repair/b.ts")).toEqual([]);
  expect(findings("front/a.ts", "../features/b.ts")).toEqual([]);
  expect(findings("io/a.test.ts", "../upkeep/b.ts")).toEqual([]);
  expect(findings("io/read/a.ts", "../../upkeep/b.ts")).toEqual([
    "packages/engine/src/io/read/a.ts:1 src/io/ lies below src/upkeep/; move what it needs down, or name a port",
  ]);
  expect(findings("shards/a.ts", "../io/b.ts")).toHaveLength(1);
  expect(findings("upkeep/a.ts", "../features/b.ts")).toHaveLength(1);
  expect(findings("features/a.ts", "../b.ts")).toHaveLength(1);
});

test.each([
  ["vfs", "leases", "kernel"],
  ["session", "format", "server"],
])("so do the layers of %s", (name, lower, upper) => {
  const findings = (from: string, to: string): readonly string[] =>
    check(circleRule, { [`packages/${name}/src/${from}/a.ts`]: `import type { T } from "../${to}/b.ts";` });
  expect([findings(upper, lower).length, findings(lower, upper).length]).toEqual([0, 1]);
});

test("a pure core imports core and itself only", () => {
  const path = "packages/membership/src/swim/a.ts";
  expect(check(arrowRule, { [path]: 'import "@cfs/core";\nimport "./b.ts";\nimport "node:fs";\nimport "../x.ts";' })).toEqual([
    `${path}:3 a pure core imports only @cfs/core and itself, not node:fs`,
    `${path}:4 a pure core imports only @cfs/core and itself, not packages/membership/src/x.ts`,
  ]);
});

test.each(["Date.now()", "new Date()", "Math.random()", "process.hrtime.bigint()", "setTimeout(f, 1)", "performance.now()"])(
  "%s belongs to composition roots",
  (use) => {
    expect(check(purityRule, { "packages/storage/src/a.ts": `const x = ${use};` })).toHaveLength(1);
    expect(check(purityRule, { "packages/testkit/src/sim/a.ts": `const x = ${use};` })).toHaveLength(1);
    for (const path of ["packages/server/src/a.ts", "packages/storage/src/a.test.ts", "packages/storage/src/a.bench.ts", "scripts/a.ts"]) {
      expect(check(purityRule, { [path]: `const x = ${use};` }), path).toEqual([]);
    }
  },
);

test("banned names do not come in by import either", () => {
  const text =
    'import { randomBytes } from "node:crypto";\nimport { setTimeout as delay } from "node:timers/promises";\nimport { createHash } from "node:crypto";';
  expect(check(purityRule, { "packages/rpc/src/a.ts": text })).toHaveLength(2);
});

test("what looks like a banned name and is none passes", () => {
  expect(
    check(purityRule, {
      "packages/rpc/src/a.ts": 'const text = "Date.now()"; // Math.random()\nnew Date(5); clock.after(5, f); parts.setTimeout(1);',
    }),
  ).toEqual([]);
});

test.each([
  "async function f() {}",
  "const f = async () => 1;",
  "class A { async m() {} }",
  "const p = new Promise(f);",
  "setImmediate(f);",
])("a pure core does not wait: %s", (text) => {
  expect(check(purityRule, { "packages/namespace/src/a.ts": text })).toHaveLength(1);
  expect(check(purityRule, { "packages/replication/src/a.ts": text })).toEqual([]);
});

test("every file begins by saying what it is", () => {
  expect(
    check(headerRule, {
      "packages/core/src/a.ts": "/** Says it. */\nexport {};",
      "packages/core/src/b.ts": "use();\n/** Too late. */",
      "packages/core/src/c.ts": "// not a block\nuse();",
      "packages/core/src/d.test.ts": "use();",
      "packages/core/src/empty.ts": "export {};\n",
      "scripts/e.mjs": "#!/usr/bin/env node\n/** Says it. */\n",
      "native/crates/x/src/lib.rs": "//! Says it.\n",
      "native/crates/x/src/other.rs": "use std::fs;\n",
    }).map((finding) => finding.split(" ")[0]),
  ).toEqual(["packages/core/src/b.ts:1", "packages/core/src/c.ts:1", "native/crates/x/src/other.rs:1"]);
});

test("functions have at most 70 lines, in both languages", () => {
  const files = {
    "packages/core/src/a.ts": `function long() {\n${body(69)}}\nfunction short() {\n${body(68)}}\nclass A {\n  method() {\n${body(69)}  }\n}\n`,
    "native/crates/x/src/a.rs": `pub fn long() {\n${body(69)}}\n\nimpl A {\n    fn short(&self) {\n${body(68)}    }\n}\n#[cfg(test)]\nmod tests {\n    fn story() {\n${body(90)}    }\n}\n`,
    "packages/core/src/a.test.ts": `test("x", () => {\n${body(90)}});\n`,
  };
  expect(check(sizeRule({}), files)).toEqual([
    "native/crates/x/src/a.rs:1 long has 71 lines, at most 70: look for the second idea in it",
    "packages/core/src/a.ts:1 long has 71 lines, at most 70: look for the second idea in it",
    "packages/core/src/a.ts:143 method has 71 lines, at most 70: look for the second idea in it",
  ]);
});

test("files have at most 500 lines, tests too", () => {
  expect(
    check(sizeRule({}), { "packages/core/src/a.test.ts": "x();\n".repeat(501), "packages/core/src/b.ts": "x();\n".repeat(500) }),
  ).toEqual(["packages/core/src/a.test.ts:- the file has 501 lines, at most 500: look for the second idea in it"]);
});

test("the ratchet lets old offenders be, and never grow", () => {
  const files = { "packages/core/src/a.ts": `function long() {\n${body(78)}}\n` };
  expect(check(sizeRule({ "packages/core/src/a.ts#long": 80 }), files)).toEqual([]);
  expect(check(sizeRule({ "packages/core/src/a.ts#long": 79 }), files)).toHaveLength(1);
  expect(check(sizeRule({ "packages/core/src/a.ts#long": 80, "gone.ts#f": 90 }), files)).toEqual([
    "scripts/tidy.ratchet.json:- gone.ts#f is short enough now: remove it (node scripts/tidy.ts --update)",
  ]);
  expect(tightened({ "packages/core/src/a.ts#long": 99, "gone.ts#f": 90 }, Project.of(files))).toEqual({
    "packages/core/src/a.ts#long": 80,
  });
});

test("the ratchet of the repository holds nothing that was never needed", () => {
  const ratchet = JSON.parse(readFileSync(new URL("./tidy.ratchet.json", import.meta.url), "utf8")) as RatchetFile;
  for (const [key, lines] of Object.entries(ratchet.lines)) expect(lines, key).toBeGreaterThan(key.includes("#") ? 70 : 500);
});

const sentence = (wordCount: number): string => "a word ".repeat(wordCount).trimEnd();

test("documents and whole-line comments end at 100 columns, and the finding names the command that wraps them", () => {
  const wide = sentence(20);
  expect(
    check(columnRule(["docs/old.md"]), {
      "docs/a.md": `# A\n\n${wide}\n`,
      "docs/old.md": wide,
      "packages/core/src/a.ts": `/**\n * ${wide}\n */\nf(); // ${wide}\n  // ${wide}\n`,
      "native/crates/x/src/a.rs": `//! ${wide}\n`,
    }),
  ).toEqual([
    "docs/a.md:3 the text goes past column 100; to wrap it: node scripts/tidy.ts --wrap docs/a.md",
    "native/crates/x/src/a.rs:1 the text goes past column 100; to wrap it: node scripts/tidy.ts --wrap native/crates/x/src/a.rs",
    "packages/core/src/a.ts:2 the text goes past column 100; to wrap it: node scripts/tidy.ts --wrap packages/core/src/a.ts",
    "packages/core/src/a.ts:5 the text goes past column 100; to wrap it: node scripts/tidy.ts --wrap packages/core/src/a.ts",
  ]);
});

test("tables, drawings, code and web addresses may be wider", () => {
  const wide = sentence(20);
  const text = `| ${wide} | x |\n\n\`\`\`\n${wide}\n\`\`\`\n\nhttps://example.org/${"x".repeat(90)}\n`;
  expect(check(columnRule([]), { "docs/a.md": text, "packages/core/src/a.ts": `// magic 4   version 4   ${wide}` })).toEqual([]);
});

test("wrapping fills paragraphs, list items and comments that are too wide, and touches nothing else", () => {
  const wide = sentence(15);
  const [line, rest] = [sentence(14), "a word"];
  const document = `short\nlines\n\n* ${wide}\n* b\n\n${wide}\nc \`d e\`\n`;
  expect(wrapped("a.md", document)).toBe(`short\nlines\n\n* ${line}\n  ${rest}\n* b\n\n${line} a\nword c \`d e\`\n`);
  expect(wrapped("a.ts", `  /** ${wide} */\n  f();\n`)).toBe(`  /**\n   * ${sentence(13)} a\n   * word ${rest}\n   */\n  f();\n`);
  expect(wrapped("a.rs", `/// ${wide}\n/// # Safety\n/// b\n`)).toBe(`/// ${sentence(13)} a\n/// word ${rest}\n/// # Safety\n/// b\n`);
});

test("a label begins a paragraph of its own, and a mark never begins a line", () => {
  const comment = `// Ends here.\n// Source: ${sentence(13)}\n`;
  expect(wrapped("a.ts", comment)).toBe(`// Ends here.\n// Source: ${sentence(12)} a\n// word\n`);
  expect(wrapped("a.md", `${sentence(14)} x - y z\n`)).toBe(`${sentence(14)}\nx - y z\n`);
});

test("the lists of the ratchet become shorter by --update, never longer", () => {
  const ratchet: RatchetFile = { lines: {}, columns: ["wide.md", "fine.md", "gone.md"], words: ["wide.md", "fine.md"] };
  const files = { "wide.md": `${sentence(20)} told`, "fine.md": "fine", "other.md": sentence(20) };
  expect(updated(ratchet, Project.of(files))).toEqual({ lines: {}, columns: ["wide.md"], words: ["wide.md"] });
});

test("documents and messages use plain words, names in code may be anything", () => {
  expect(
    check(plainWordRule(["docs/old.md"]), {
      "docs/a.md": "It mends files.\n`mend` is a name.\n```\nmend x\n```\n",
      "docs/old.md": "It mends files.",
      "packages/core/src/a.ts": 'const type = "mend";\nlog(`${drive} has no room`);\nassert(x, "there is room for it");\n',
      "packages/core/src/a.test.ts": 'test("it mends files", f);',
    }),
  ).toEqual(['docs/a.md:1 write "repair" instead of "mends"', 'packages/core/src/a.ts:2 write "free space" instead of "room"']);
});

test("every word of the glossary is in use", () => {
  const glossary = "| word | meaning |\n|---|---|\n| inode number | x |\n| journal | x |\n| k+m | x |\n| quarantine | x |\n";
  const files = { "docs/internals/glossary.md": glossary, "docs/a.md": "the Journal, k+m", "packages/core/src/a.ts": "inodeNumber(5);" };
  expect(check(glossaryRule, files)).toEqual([
    'docs/internals/glossary.md:6 nothing uses the word "quarantine": remove its row, or use it',
  ]);
});

test("comments name only documents that exist", () => {
  const text = '// see docs/a.md and a.md\n * Source: paper.md, section 2\nconst name = "other.md";\n';
  expect(check(citationRule, { "packages/core/src/a.ts": text, "docs/a.md": "" })).toEqual([
    "packages/core/src/a.ts:2 paper.md is not in the repository: say here what the reader needs",
  ]);
});

test("leftovers are found where they stand", () => {
  const note = ["TO", "DO"].join("");
  const focused = ["test.on", "ly("].join("");
  const path = ["", "ro" + "ot", "x", "y"].join("/");
  const registry = ["registry", "npmjs", "org"].join(".");
  expect(
    check(leftoverRule, {
      "packages/core/src/index.ts": `f(); // ${note}: more\n`,
      "packages/core/src/a.test.ts": `${focused}"x", f);\n`,
      "docs/a.md": `see ${path}\nand https://${registry}/x\n`,
      "pnpm-lock.yaml": `https://${registry}/x\n`,
    }),
  ).toEqual([
    "packages/core/src/index.ts:1 a note to oneself is left: do it, or write an issue",
    "packages/core/src/a.test.ts:1 a focused or empty test hides the others",
    "docs/a.md:1 a path of one machine",
    "docs/a.md:2 an address of a package registry: the machine's settings name it",
  ]);
});

test("a test that is off needs a reason", () => {
  const off = ["test.sk", "ip("].join("");
  expect(check(leftoverRule, { "test/a.test.ts": `${off}"x", f);` })).toHaveLength(1);
  expect(check(leftoverRule, { "test/a.test.ts": `${off}"mount: no /dev/fuse here", f);` })).toEqual([]);
  expect(check(leftoverRule, { "test/a.test.ts": `// The kernel before 6.1 lacks it.\n${off}"x", f);` })).toEqual([]);
});

test("a source that nothing names is dead", () => {
  const files = {
    "packages/core/src/index.ts": 'export * from "./used.ts";',
    "packages/core/src/used.ts": "",
    "packages/core/src/dead.ts": "",
  };
  expect(check(leftoverRule, files)).toEqual(["packages/core/src/dead.ts:- nothing imports this file"]);
});

test("error codes and their page agree both ways", () => {
  const source = "/** x */\nexport const errnoByCode = { IO: 5, BUSY: 16, AGAIN: 11 } as const;\n";
  const page = "| `IO` | 5 (EIO) | a drive failed | replace it |\n| `AGAIN` | 12 | busy | wait |\n| `GONE` | 1 | x | y |\n";
  expect(check(errorPageRule, { "packages/core/src/errors.ts": source, "docs/operating/errors.md": page })).toEqual([
    "docs/operating/errors.md:- BUSY (errno 16) is not explained: add a row with cause and cure",
    "docs/operating/errors.md:2 AGAIN is errno 11 in the code, not 12",
    "docs/operating/errors.md:3 GONE is no code of packages/core/src/errors.ts",
  ]);
});

test("packages without README and links that lead nowhere", () => {
  expect(check(readmeRule, { "packages/core/package.json": "{}", "native/package.json": "{}", "native/README.md": "" })).toEqual([
    "packages/core/README.md:- every package has a README",
  ]);
  const text = "[a](../b.md) [b](c.md#x) [c](#here) [d](https://x.y) [e](nested)\n[f](gone.md)\n# Here";
  expect(check(linkRule, { "docs/a.md": text, "b.md": "", "docs/c.md": "# X", "docs/nested/x.md": "" })).toEqual([
    "docs/a.md:2 the link to gone.md leads nowhere",
  ]);
});

test("an anchor needs a heading, and a comment in an example is none", () => {
  const text = "## `cfs du`, and NFS 4.2\n```sh\n# run\n```\n[a](#cfs-du-and-nfs-42) [b](#run)";
  expect(check(linkRule, { "a.md": text, "b.md": "[c](a.md#gone)" })).toEqual([
    "a.md:5 the link to #run leads nowhere",
    "b.md:1 the link to a.md#gone leads nowhere",
  ]);
});

test("the page of metrics has those of the code, and no others", () => {
  expect(
    check(metricsPageRule, {
      "packages/a/src/a.ts": 'gauge("cfs_a_up"); gauge("cfs_a_new"); gauge("cfs_old");',
      "packages/a/src/b.ts": 'const rows = [["open", "Open files"]]; gauge(`cfs_b_${name}`);',
      "packages/a/src/a.test.ts": 'gauge("cfs_of_a_test");',
      "docs/operating/metrics.md": "| by `node` | `cfs_a_` | `up{node}`, `gone` |\n| b | `cfs_` | `b_open` |\n`cfs_old`",
    }),
  ).toEqual([
    "docs/operating/metrics.md:- cfs_a_new is not listed: add it to a row",
    "docs/operating/metrics.md:- cfs_a_gone is no metric of the code",
  ]);
});

test("a file that does not parse is a finding, not a pass", () => {
  expect(check(syntaxRule, { "packages/core/src/a.ts": "const = 1;" })).toHaveLength(1);
});
