/** Spare voters keep small files out of their journals. Needs root and /dev/fuse. */
import { randomBytes } from "node:crypto";
import { mkdir, open, readFile, writeFile } from "node:fs/promises";
import { expect, test } from "vitest";
import { Operator } from "../cluster/operator.ts";
import { whySkipped } from "../settings.ts";

const filesPerRound = 300;

async function journalBytes(operator: Operator) {
  const pages = await Promise.all(operator.cluster.nodes.map((node) => operator.metrics(node)));
  return pages.map((page) => Number(/^cfs_journal_written_bytes_total (\d+)/m.exec(page)?.[1]));
}

test.skipIf(whySkipped("skipped entries") !== null)(
  "the three servers with the shortest journals have each synced file after all five were killed",
  { timeout: 400_000 },
  async () => {
    await Operator.with({ nodes: 5, drives: 1, serverFlags: ["--shards", "8"] }, async (operator) => {
      const { cluster, mount } = operator;
      const written = new Map<string, Buffer>();
      for (const name of ["a", "b", "c", "d", "e", "f"]) {
        await mkdir(`${mount.path}/${name}`);
        for (let file = 0; file < filesPerRound; file++) {
          const bytes = randomBytes(4096);
          await writeFile(`${mount.path}/${name}/${file}`, bytes);
          written.set(`${name}/${file}`, bytes);
        }
        await using directory = await open(`${mount.path}/${name}`);
        await directory.sync();
      }
      const sizes = await journalBytes(operator);
      await Promise.all(cluster.nodes.map((node) => node.end("SIGKILL")));
      const bySize = cluster.nodes.map((node, at) => ({ node, size: sizes[at] ?? 0 })).toSorted((one, other) => one.size - other.size);
      await Promise.all(bySize.slice(0, 3).map(({ node }) => cluster.restart(node)));
      await cluster.failStopped();
      const fresh = await cluster.mount("fresh", await cluster.serving());
      for (const [name, bytes] of written) expect(bytes.equals(await readFile(`${fresh.path}/${name}`)), name).toBe(true);
    });
  },
);
