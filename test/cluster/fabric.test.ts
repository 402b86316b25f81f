/**
 * Servers with and without libfabric are one cluster, and its status says what each connection
 * uses. Needs root and /dev/fuse.
 */
import { randomBytes } from "node:crypto";
import { constants, mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { NodeDetails } from "@cfs/server";
import { programArguments, run, withNodes } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";

const timeout = 170_000;
const prepare = (node: TestNode): void => void (node.flags = ["--transport", node.number === 3 ? "tcp" : "fabric"]);

test.skipIf(whySkipped("a cluster over libfabric") !== null)("a mixed cluster moves data, and loses a node", { timeout }, async () => {
  await withNodes({ serverFlags: ["--shards", "4"], prepare }, async (cluster) => {
    const mountpoint = join(cluster.base, "mnt");
    const server = ["--server", cluster.nodes[0]?.address ?? ""];
    await mkdir(mountpoint);
    const mount = ["mount", "--transport", "fabric", ...server, mountpoint];
    expect((await cfs("none", ...mount)).stderr).toMatch(/tcp: not available; FI_PROVIDER is "none".*\n.*or use --transport tcp/);
    await cluster.cfsMust(mount);
    const writeAndRead = async (): Promise<void> => {
      const [path, bytes] = [join(mountpoint, "file"), randomBytes(24 << 20)];
      await writeFile(path, bytes, { flush: true });
      expect((await readFile(path, { flag: constants.O_DIRECT })).equals(bytes)).toBe(true);
    };
    const nodesWithFabricBlocks = async (): Promise<Set<number>> => {
      await writeAndRead();
      const { details } = JSON.parse((await cluster.cfs(["admin", "status", "--json", ...server])).stdout) as { details: NodeDetails };
      const used = details.connections?.list.filter(({ service, fabricBytes }) => service === "Blocks" && fabricBytes > 0);
      return new Set(used?.map(({ node }) => node));
    };
    await expect.poll(nodesWithFabricBlocks, { timeout: 60_000 }).toEqual(new Set([1, 2]));
    const { stdout } = await cluster.cfs(["admin", "status", "--connections", ...server]);
    expect(stdout).toMatch(/^3 .* tcp +0 B +the server runs with --transport tcp$/m);
    expect(stdout).toMatch(/^[12] .* fabric \w+ .* both ends /m);
    await Promise.all([writeAndRead(), cluster.nodes[1]?.end("SIGKILL")]);
  });
});

function cfs(provider: string, ...words: string[]): ReturnType<typeof run> {
  return run(process.execPath, programArguments(words), { env: { ...process.env, FI_PROVIDER: provider }, timeoutMs: timeout });
}

test("cfs bench --transport measures what works, and says why the rest does not", { timeout }, async () => {
  const { stdout } = await cfs("shm", "bench", "--transport", "--seconds", "1");
  console.log(stdout);
  expect(stdout).toMatch(/^tcp with TLS( .*B\/s.* [\d.]+ [mµ]?s){2} *\nfabric shm .*B\/s.*\nfabric tcp.* no provider works/m);
});
