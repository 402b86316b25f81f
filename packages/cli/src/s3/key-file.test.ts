import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { addToKeyFile, readKeyFile } from "./key-file.ts";

const [a, b] = ["a".repeat(64), "b".repeat(64)];

function newPath(): string {
  const directory = mkdtempSync(join(tmpdir(), "cfs-key-file-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return join(directory, "key");
}

test("a key file only grows, ends with the newest version, and is private", async () => {
  const path = newPath();
  for (const secrets of [[b], [a, b], [a, b]]) await addToKeyFile(path, secrets);
  expect([readKeyFile(path), statSync(path).mode & 0o777]).toEqual([[b, a, b], 0o600]);
  writeFileSync(path, `\uFEFF${Buffer.from(a, "hex").toString("base64")}\r\n# no end of line`);
  await addToKeyFile(path, [b]);
  expect(readKeyFile(path)).toEqual([a, b]);
});

test("another file is neither read nor changed", async () => {
  const path = newPath();
  for (const text of [`cfs-tier-${a}`, a.slice(1), "x".repeat(32)]) {
    writeFileSync(path, text);
    expect(() => readKeyFile(path)).toThrow("is no key file");
    await expect(addToKeyFile(path, [b])).rejects.toThrow("is no key file");
    expect(readFileSync(path, "utf8")).toBe(text);
  }
  expect(readKeyFile(path, true)).toEqual(["78".repeat(32)]);
});
