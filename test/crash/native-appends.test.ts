/** Native appends of followers, on encrypted drives. Needs root, /dev/fuse and io_uring. */
import { randomBytes } from "node:crypto";
import { mkdir, open, readFile, writeFile } from "node:fs/promises";
import { RingIo } from "@cfs/storage";
import { run } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Operator } from "../cluster/operator.ts";
import { whySkipped } from "../settings.ts";

const reason = whySkipped("native appends");
const secret = "Quarterly-Salaries";
const key = randomBytes(32).toString("hex");

async function prepare(node: TestNode) {
  await writeFile(`${node.logPath}.key`, key, { mode: 0o600 });
  node.flags = ["--drive-key-file", `${node.logPath}.key`];
}

async function nativeCount(operator: Operator) {
  const pages = await Promise.all(operator.cluster.nodes.map((node) => operator.metrics(node)));
  return pages.reduce((sum, page) => sum + Number(/^cfs_journal_native_entries_total (\d+)/m.exec(page)?.[1] ?? 0), 0);
}

test.skipIf(reason !== null)(
  "two of three servers have each synced write after all were killed",
  { timeout: 400_000 },
  async ({ skip }) => {
    const io = await RingIo.open();
    await io.shutDown();
    skip(io.kind !== "io_uring", "this kernel has no io_uring");
    await Operator.with({ prepare, serverFlags: ["--shards", "16"] }, async (operator) => {
      const { cluster, mount } = operator;
      const written = new Map<string, Buffer>();
      // Directories at the top lie in different shards, and so have different leaders.
      for (const name of ["a", "b", "c", "d", "e", "f"]) {
        const blocks = Array.from({ length: 100 }, () => randomBytes(4096).fill(secret, 0, secret.length));
        await mkdir(`${mount.path}/${name}`);
        await using file = await open(`${mount.path}/${name}/file`, "as");
        for (const block of blocks) await file.write(block);
        written.set(name, Buffer.concat(blocks));
        if (name === "e") expect(await nativeCount(operator)).toBeGreaterThan(100);
      }
      await Promise.all(cluster.nodes.map((node) => node.end("SIGKILL")));
      const search = await run("grep", ["-rlF", secret, ...cluster.nodes.flatMap(({ data }) => data)], { timeoutMs: 90_000 });
      expect(search.stdout).toBe("");
      await Promise.all(cluster.nodes.slice(1).map((node) => cluster.restart(node)));
      await cluster.failStopped();
      const fresh = await cluster.mount("fresh", await cluster.serving());
      for (const [name, bytes] of written) expect(bytes.equals(await readFile(`${fresh.path}/${name}/file`)), name).toBe(true);
    });
  },
);
