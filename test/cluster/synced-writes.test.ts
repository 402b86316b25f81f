/** What synced writes survive on six busy servers. Needs root and /dev/fuse. */
import { randomBytes } from "node:crypto";
import { renameSync } from "node:fs";
import { mkdir, open, readFile } from "node:fs/promises";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { Operator } from "./operator.ts";

const reason = whySkipped("synced writes");
const blockCount = 500;

test.skipIf(reason !== null)(
  "a crash under load and a lost journal copy in each server cost no server and no write",
  { timeout: 450_000 },
  async () => {
    await Operator.with({ nodes: 6, drives: 3, serverFlags: ["--shards", "16"] }, async (operator) => {
      const { cluster, mount } = operator;
      await operator.settled(({ protection }) => protection.nodes === 2);
      await mkdir(`${mount.path}/a`);
      const content = randomBytes(blockCount * 4096);
      await using file = await open(`${mount.path}/a/file`, "w");
      for (let block = 0; block < blockCount; block++) {
        const at = ((block * 7919) % blockCount) * 4096;
        await file.write(content, at, 4096, at);
        await file.sync();
      }
      await file.close();
      await Promise.all(cluster.nodes.map((one) => one.end("SIGKILL")));
      // The fragments stay, because no code survives six lost drives.
      for (const [at, { data }] of cluster.nodes.entries()) renameSync(`${data[at % 3]}/journal`, `${data[at % 3]}/lost-journal`);
      await Promise.all(cluster.nodes.map((one) => cluster.restart(one)));
      const fresh = await cluster.mount("fresh", await cluster.serving());
      expect(content.equals(await readFile(`${fresh.path}/a/file`))).toBe(true);
    });
  },
);
