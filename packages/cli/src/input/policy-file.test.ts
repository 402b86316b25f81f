import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { shownText } from "@cfs/core";
import { expect, test } from "vitest";
import { policyLines, readPolicyFile } from "./policy-file.ts";

function read(text: string): unknown {
  using folder = mkdtempDisposableSync(join(tmpdir(), "cfs-policy-"));
  writeFileSync(join(folder.path, "p.yaml"), text);
  return readPolicyFile(join(folder.path, "p.yaml"));
}

const settings = [{ name: "dedupe", value: "on" }];

test("an export reads back, whatever the names are", () => {
  const paths = ["/", "/a: b #c", "/ \"q' ", "/é😀\u202E\u0085\u2028\u{E0001}", String.raw`/\xff\n`, "/long".repeat(400)];
  const lines = policyLines([...paths, "/gone"].map((path) => ({ path, settings, isDeleted: path === "/gone" })));
  expect(read(lines.map(shownText).join("\n"))).toEqual(paths.map((path) => ({ path, set: ["dedupe=on"], unset: [] })));
  expect(read(policyLines([]).join("\n"))).toEqual([]);
});

test("directories can share settings by an anchor", () => {
  expect(read("/a/: &team\r\n  trash: 7d\r\n/b:\r\n  <<: *team\r\n  dedupe: yes")).toMatchObject([
    { path: "/a", set: ["trash=7d"] },
    { path: "/b", set: ["trash=7d", "dedupe=yes"] },
  ]);
});

test.each([
  ["", /:1: expected directories/],
  ["/a:\n", /expected settings below it/],
  ["a:\n  trash: 1d", /expected a path from the root/],
  ["/a:\n  trash: 1d\n  trsh: 1d", /:3: .*is not a setting/],
  ["/a:\n  quota.inodes: 1.000", /:2: .*two readings/],
  ["/a:\n  quota:\n    bytes: 1T", /as in quota.bytes/],
  ["/a: {}\n/a: {}", /:2: .*unique/],
])("%j is refused", (text, message) => {
  expect(() => read(text)).toThrow(message);
});
