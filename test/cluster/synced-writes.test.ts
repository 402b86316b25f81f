/** What synced writes cost the drives, and what they survive. Needs root and /dev/fuse. */
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, renameSync, statSync } from "node:fs";
import { mkdir, open, readFile } from "node:fs/promises";
import type { TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { Operator } from "./operator.ts";

const reason = whySkipped("synced writes");
const blockCount = 500;

const writtenBytes = ({ pid }: TestNode) => Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, "utf8"))?.[1]);

function busiestDrive({ data }: TestNode) {
  const changedMs = (path: string) =>
    Math.max(...readdirSync(`${path}/journal`).map((name) => statSync(`${path}/journal/${name}`, { throwIfNoEntry: false })?.mtimeMs ?? 0));
  return data.toSorted((one, other) => changedMs(other) - changedMs(one))[0];
}

test.skipIf(reason !== null)(
  "six servers journal a synced write three times, and lose none with a drive",
  { timeout: 450_000 },
  async () => {
    await Operator.with({ nodes: 6, drives: 3, serverFlags: ["--shards", "16"] }, async (operator) => {
      const { cluster, mount } = operator;
      await operator.settled(({ protection }) => protection.nodes === 2);
      await mkdir(`${mount.path}/a`);
      const content = Buffer.alloc(blockCount * 4096);
      await using file = await open(`${mount.path}/a/file`, "w");
      let writeCount = 0;
      const write = async (count: number) => {
        for (let done = 0; done < count; done++) {
          const at = ((writeCount++ * 7919) % blockCount) * 4096;
          await file.write(content, at, randomBytes(4096).copy(content, at), at);
          await file.sync();
        }
      };
      const gauges = async (name: string) => {
        const pages = await Promise.all(cluster.nodes.map((node) => operator.metrics(node)));
        return pages.map((page) => Number(new RegExp(`^cfs_journal_${name} (\\d+)`, "m").exec(page)?.[1] ?? 0));
      };
      // A slow machine is no load for a journal. So a round counts only if three journals have
      // kept their standbys throughout, and none has begun a file, which would get zeros.
      let [held, costs]: number[][] = [[], []];
      while (costs.length === 0) {
        await write(100);
        const [early, sizes, before] = [await gauges("standby_bytes"), await gauges("size_bytes"), cluster.nodes.map(writtenBytes)];
        if (early.filter((bytes) => bytes > 0).length < 3) continue;
        await write(blockCount);
        const written = cluster.nodes.map((one, at) => (writtenBytes(one) - before[at]) / blockCount / 1024);
        held = await gauges("standby_bytes");
        const busyCount = held.filter((bytes, at) => early[at] > 0 && bytes - early[at] >= 3 << 20).length;
        if (busyCount >= 3 && String(await gauges("size_bytes")) === String(sizes)) costs = written.sort((one, other) => other - one);
      }
      // Three servers have the payloads. What a fourth writes too goes by time, and not by writes.
      // written-bytes.test.ts counts that too, at a rate that no load of this machine changes.
      expect(costs[0] + costs[1] + costs[2] - 3 * costs[3], `KiB of each server: ${costs.join(", ")}`).toBeLessThanOrEqual(32);

      const node = cluster.nodes[held.indexOf(Math.max(...held))];
      const lost = busiestDrive(node);
      renameSync(lost, `${lost}.gone`);
      while (!readFileSync(node.logPath, "utf8").includes("a drive failed")) await write(20);
      await expect.poll(() => operator.metrics(node), { timeout: 60_000 }).toMatch(/^cfs_journal_standby_bytes 0/m);
      await write(20);
      await file.close();
      await Promise.all(cluster.nodes.map((one) => one.end("SIGKILL")));
      node.flags = ["--degraded", ...node.flags];
      await Promise.all(cluster.nodes.map((one) => cluster.restart(one)));
      const fresh = await cluster.mount("fresh", await cluster.serving());
      expect(content.equals(await readFile(`${fresh.path}/a/file`))).toBe(true);
    });
  },
);
