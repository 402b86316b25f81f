import { Readable } from "node:stream";
import { shownText } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { parsePolicies, policyLines, readPolicyFile } from "./policy-file.ts";

const read = (text: string) => parsePolicies(text, "p.yaml");

async function piped(bytes: Buffer) {
  using _stdin = vi.spyOn(process, "stdin", "get").mockReturnValue(Readable.from([bytes]) as typeof process.stdin);
  return await readPolicyFile("-", new AbortController().signal);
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
  ["# nothing", /:1: expected directories/],
  ['{ "directories": [] }', /without --json/],
  ["/a:\n", /expected settings below it/],
  ["a:\n  trash: 1d", /expected a path from the root/],
  ["/a:\n  trash: 1d\n  trsh: 1d", /:3: .*is not a setting/],
  ["/a:\n  quota.inodes: 1.000", /:2: .*two readings/],
  ["/a:\n  quota:\n    bytes: 1T", /as in quota.bytes/],
  ["/a: {}\n/a: {}", /:2: .*unique/],
])("%j is refused", (text, message) => {
  expect(() => read(text)).toThrow(message);
});

test("stdin has the spellings and the limit of a file", async () => {
  const wishes = [{ path: "/é", set: ["trash=7d"], unset: [] }];
  expect(await piped(Buffer.from("\uFEFF/é:\r  trash: 7d\r", "utf16le"))).toEqual(wishes);
  const padded = (sizeBytes: number) => Buffer.concat([Buffer.from("/é: { trash: 7d }\n"), Buffer.alloc(sizeBytes, "#")], sizeBytes);
  expect(await piped(padded(1 << 20))).toEqual(wishes);
  await expect(piped(padded((1 << 20) + 1))).rejects.toThrow("more than 1 MiB");
});

test("the empty output of a failed command is refused, so --prune removes nothing", async () => {
  await expect(piped(Buffer.alloc(0))).rejects.toThrow("stdin is empty");
});
