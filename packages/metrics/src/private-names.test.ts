import { chmodSync, mkdirSync, mkdtempDisposableSync } from "node:fs";
import { systemRandom } from "@cfs/core";
import { expect, test } from "vitest";
import { PrivateNames } from "./private-names.ts";

test("a path is shown only while everybody can list all directories above it", async () => {
  const names = new PrivateNames(systemRandom());
  using top = mkdtempDisposableSync("/tmp/cfs-names-");
  const path = `${top.path}/open/secret`;
  mkdirSync(path, { recursive: true });
  chmodSync(`${top.path}/open`, 0o755);
  const shownWith = (mode: number): Promise<string> => {
    chmodSync(top.path, mode);
    return names.shownPath(path);
  };
  for (const mode of [0o700, 0o711, 0o750]) expect(await shownWith(mode)).toBe(names.aliasOf(path));
  expect(await shownWith(0o755)).toBe(path);
  expect(names.aliasOf(path)).not.toBe(names.aliasOf(top.path));
});
