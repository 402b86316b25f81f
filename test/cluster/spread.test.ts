/** All servers serve, and a mount uses their shards together. Needs root and /dev/fuse. */
import { execFile } from "node:child_process";
import { link, mkdir, open, readdir, readFile, rename, rm, statfs, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { promisify } from "node:util";
import type { Node } from "@cfs/api";

import { TestDrive } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { Operator } from "./operator.ts";

const isSkipped = whySkipped("a cluster whose servers all serve") !== null;
const directories = Array.from({ length: 12 }, (_, number) => `d${number}`);

function isEven(nodes: readonly Node[]): boolean {
  const counts = nodes.filter(({ state, isDraining }) => state === "NODE_UP" && !isDraining).map(({ leads }) => leads);
  return Math.min(...counts) > 0 && Math.max(...counts) - Math.min(...counts) <= 1;
}

/** Carries a file through all directories, without a sync, and reads it after its last unlink. */
async function tour(root: string, name: string): Promise<void> {
  let path = join(root, name);
  await using file = await open(path, "a+");
  for (const [at, directory] of directories.entries()) {
    const next = join(root, directory, name);
    await (at % 2 === 0 ? rename(path, next) : link(path, next).then(() => rm(path)));
    await file.write(directory.repeat(500));
    path = next;
  }
  await rm(path);
  await file.sync();
  const { buffer } = await file.read({ buffer: Buffer.alloc((await file.stat()).size), position: 0 });
  expect(buffer.toString()).toBe(directories.map((directory) => directory.repeat(500)).join(""));
  await writeFile(path, name, { flush: true });
}

test.skipIf(isSkipped)(
  "seven servers share replicas and leaders, and transactions survive the loss of two",
  { timeout: 400_000 },
  async () => {
    await Operator.with({ nodes: 7, drives: 1, serverFlags: ["--shards", "28"] }, async (operator) => {
      const { cluster, mount } = operator;
      // Each shard has five voters, and the two other servers learn the first one.
      const nodes = await cluster.until((all) => isEven(all) && all.reduce((sum, { replicas }) => sum + replicas, 0) === 28 * 5 + 2);
      for (const { replicas } of nodes) expect(Math.abs(replicas - 20)).toBeLessThan(7);
      for (const directory of directories) await mkdir(join(mount.path, directory));
      const names = ["a", "b", "c", "d"];
      await tour(mount.path, "a");
      expect(await operator.cfs("fsck")).toMatchObject({ code: 0 });
      await Promise.all([tour(mount.path, "b"), operator.node(7).end("SIGKILL")]);
      await Promise.all([tour(mount.path, "c"), (await cluster.serving()).end("SIGKILL")]);
      await tour(mount.path, "d");
      await cluster.until(isEven);
      const cold = await cluster.mount("cold", await cluster.serving());
      const found = await readdir(cold.path, { recursive: true });
      expect(found.toSorted()).toEqual([...directories, ...names.map((name) => `d11/${name}`)].toSorted());
      for (const name of names) expect(await readFile(join(cold.path, "d11", name), "utf8")).toBe(name);
      await operator.until(({ inodes }) => inodes === 1 + found.length);
    });
  },
);

test.skipIf(isSkipped)("space that is reserved on one server is not free on the others", async () => {
  const prepare = async ({ data: [path = ""] }: TestNode): Promise<void> =>
    void (await TestDrive.make(dirname(path), basename(path), "tmpfs", 256 << 20));
  await Operator.with({ drives: 1, prepare }, async (operator) => {
    const { path } = operator.mount;
    await operator.settled(({ nodes, layout }) => isEven(nodes) && layout?.k === 2);
    const { bavail, bsize } = await statfs(path);
    const reserve = (directory: string): Promise<unknown> =>
      promisify(execFile)("fallocate", ["-l", String(Math.floor(0.6 * bavail) * bsize), join(path, directory, "f")]);
    for (const directory of directories) await mkdir(join(path, directory));
    for (const holder of directories.slice(0, 4)) {
      await reserve(holder);
      for (const other of directories.slice(4)) await expect(reserve(other)).rejects.toThrow("No space left");
      await writeFile(join(path, holder, "f"), "", { flush: true });
    }
  });
});
