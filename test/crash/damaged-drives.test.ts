/**
 * A server with three drives is killed, and two of them get damage in journal, state and
 * drives.json. It starts by itself, and has each synced file. Needs root and /dev/fuse.
 */
import { randomBytes } from "node:crypto";
import { globSync } from "node:fs";
import { mkdir, open, readFile, writeFile } from "node:fs/promises";
import { seededRandom } from "@cfs/storage";
import { expect, test } from "vitest";
import { damageFile, faultKinds } from "../../packages/storage/src/kv/testing/file-faults.ts";
import { Operator } from "../cluster/operator.ts";
import { whySkipped } from "../settings.ts";

const targets = ["journal/0*.log", "state/kv/*.{sst,values}", "state/kv/*.log", "state/kv/{MANIFEST-*,CURRENT}"];
const options = { timeout: 600_000, skip: whySkipped("damaged drives") !== null };

test("each kind of damage on two of three drives costs no synced file", options, async () => {
  await Operator.with({ nodes: 1, drives: 3, serverFlags: ["--shards", "2", "--no-index"] }, async (operator) => {
    const { cluster, mount } = operator;
    const [server, random, written] = [operator.node(1), seededRandom(1), new Map<string, Buffer>()];
    for (const [round, kind] of faultKinds.entries()) {
      await mkdir(`${mount.path}/${round}`);
      for (const [at, sizeBytes] of [1 << 20, ...Array.from({ length: 40 }, (_, count) => 300 * count)].entries()) {
        written.set(`${round}/${at}`, randomBytes(sizeBytes));
        await writeFile(`${mount.path}/${round}/${at}`, written.get(`${round}/${at}`), { flush: true });
      }
      await using directory = await open(`${mount.path}/${round}`);
      await directory.sync();
      await server.end("SIGKILL");
      // A copy that does not open would hide the damage of its tables, so each drive has other
      // files.
      for (const [at, cwd] of server.data.slice(0, 2).entries()) {
        const patterns = ["drives.json", targets[0], targets[1 + ((round + at) % 3)]];
        for (const name of globSync(patterns, { cwd })) damageFile(`${cwd}/${name}`, kind, random);
      }
      await cluster.restart(server);
      await operator.until(({ journal, text }) => journal.copies === 3 && !text.includes("of 3 copies"));
    }
    const fresh = await cluster.mount("fresh", server);
    for (const [name, bytes] of written) expect(bytes.equals(await readFile(`${fresh.path}/${name}`)), name).toBe(true);
    await operator.must("fsck");
  });
});
