/** A shared directory with many files, and with large ones. */
import { mkdtempDisposableSync, readdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { silentLogger as logger } from "@cfs/core";
import type { Name } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { BufferPool } from "../rpc/buffer-pool.ts";
import { superuser } from "../shares/file-tree.ts";
import { DirectoryTree } from "./directory-tree.ts";

const node = { kind: "file", mode: 0o600, umask: 0, rdev: 0, target: null } as const;
const descriptorCount = (): number => readdirSync("/proc/self/fd").length;

test("uncommitted writes to many files do not use up the descriptors", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "cfs-tree-"));
  const tree = new DirectoryTree({ pool: new BufferPool(), clock: new ManualClock(), logger }, directory.path);
  const before = descriptorCount();
  let most = 0;
  for (let index = 0; index < 600; index++) {
    const { id } = tree.make(tree.root, `file${index}` as Name, node, superuser);
    await tree.write(id, 0, Buffer.from("data"), superuser);
    most = Math.max(most, descriptorCount() - before);
  }
  await tree.syncWrites();
  tree.close();
  expect(most).toBeLessThan(400);
});

test("another thread truncates a large file, and the times are set after it", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "cfs-tree-"));
  writeFileSync(join(directory.path, "large"), Buffer.alloc(17 << 20, 1));
  const tree = new DirectoryTree({ pool: new BufferPool(), clock: new ManualClock(), logger }, directory.path);
  const { id } = tree.lookup(tree.root, "large" as Name, superuser);
  const change = { sizeBytes: 5, mtime: { sec: 7, nsec: 0 } };
  const changing = tree.change(id, change, superuser);
  expect(changing).toBeInstanceOf(Promise);
  await changing;
  expect(tree.statusNow(id)).toMatchObject(change);
  tree.close();
});
