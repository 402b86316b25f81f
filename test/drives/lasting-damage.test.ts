/**
 * Needs root and /dev/fuse. While a file gives EIO, nothing that an operator does brings back "ok".
 */
import { randomBytes } from "node:crypto";
import { globSync } from "node:fs";
import { mkdir, open, readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { expect, test } from "vitest";
import { Operator } from "../cluster/operator.ts";
import type { Status } from "../cluster/operator.ts";
import { whySkipped } from "../settings.ts";

const options = { skip: whySkipped("lasting damage") !== null, timeout: 400_000 };

/** Overwrites the marks in all data fragments of the file. */
async function writeLost(operator: Operator, name: string): Promise<void> {
  const [bytes, mark] = [randomBytes(1 << 20), randomBytes(6)];
  for (let at = 0; at < bytes.length; at += 2 << 10) mark.copy(bytes, at + 100);
  await writeFile(join(operator.mount.path, name), bytes, { flush: true });
  await operator.settled();
  for (const path of globSync(operator.cluster.nodes.flatMap(({ data }) => data.map((drive) => `${drive}/segments/**/*.cfs`)))) {
    await using file = await open(path, "r+");
    const stored = await file.readFile();
    for (let at = stored.indexOf(mark); at >= 0; at = stored.indexOf(mark, at + 1)) await file.write("damage", at);
    await file.sync();
  }
}

test("damage outlasts a fail-over, restarts and a replaced drive, and ends with its file", options, () =>
  Operator.with({ serverFlags: ["--shards", "1"] }, async (operator) => {
    const { cluster } = operator;
    await writeLost(operator, "lost");
    const reader = await cluster.mount("reader");
    await expect(readFile(join(reader.path, "lost")).then(({ length }) => length)).rejects.toThrow("EIO");
    await reader.umount();
    await operator.until(({ repair }) => repair.problems.length > 0 && repair.queued === 0);
    const stillCritical = (isDone: (status: Status) => boolean): Promise<Status> =>
      operator.until((status) => {
        expect([status.health.level, status.protection.drives], status.text).toEqual(["critical", 0]);
        expect(status.text).toContain("could not be repaired");
        return isDone(status);
      });

    for (const node of cluster.nodes) await node.end("SIGKILL");
    await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
    await stillCritical(({ protection, repair }) => protection.isCurrent && repair.problems.length > 0);
    const leader = await cluster.serving();
    await leader.end("SIGKILL");
    await stillCritical(({ protection }) => protection.isCurrent);
    await cluster.restart(leader);
    await stillCritical(({ protection, drives }) => protection.isCurrent && drives.every(({ state }) => state === "DRIVE_ONLINE"));
    const gauges = await Promise.all(cluster.nodes.map((node) => operator.metrics(node)));
    expect(gauges.join("\n")).toMatch(/^cfs_repair_problems_fragments\S* [1-9]/m);

    const [[old = ""], fresh] = [operator.node(3).data, join(cluster.base, "fresh")];
    await rename(old, `${old}.away`);
    await mkdir(fresh, { mode: 0o700 });
    await stillCritical(({ text }) => text.includes("keep this disk"));
    expect((await operator.cfs(`admin drive remove ${old}`)).stderr).toMatch(/could not be repaired[^]*--force/);
    await operator.must(`admin drive replace ${old} ${fresh} --no-wait`);
    const { drives, text } = await stillCritical(({ protection, repair }) => protection.isCurrent && repair.queued === 0);
    expect([drives.map(({ path }) => path), text]).toEqual([
      expect.arrayContaining([old, fresh]),
      expect.stringContaining("keep this disk"),
    ]);

    await rm(join(operator.mount.path, "lost"));
    await operator.settled((status) => status.drives.every(({ path }) => path !== old));
  }),
);
