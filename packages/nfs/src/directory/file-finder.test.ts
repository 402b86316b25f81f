/** The search for files that the kernel cannot open by their handles. */
import { mkdtempDisposableSync, openSync, closeSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { FileFinder } from "./file-finder.ts";

class FinderWithoutRoot extends FileFinder {
  override needsPath(): boolean {
    return true;
  }
}

test("after a restart, the handles of deleted files do not cost a walk each", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "cfs-finder-"));
  const finder = new FinderWithoutRoot(openSync(directory.path, "r"));
  writeFileSync(join(directory.path, "present"), "");
  const fd = openSync(join(directory.path, "present"), "r");
  const present = finder.identify(fd).id;
  closeSync(fd);
  const goneId = (index: bigint): string => finder.keyIn(finder.root, (1n << 60n) + index);
  for (const index of [1n, 2n]) {
    expect(finder.open(goneId(index))).toBeNull();
    await expect(finder.search(goneId(index))).rejects.toThrow("STALE");
  }
  expect(() => finder.open(goneId(3n))).toThrow("STALE");
  closeSync(await finder.search(present));
  finder.close();
});
