/**
 * Nine servers restart one after the other under four mounts, NFS and S3. No call fails, and the
 * mounts keep their connections to the other servers. Needs root and /dev/fuse.
 *
 * The coordinator must get enough CPU time to renew the licences. Otherwise all lanes end by design
 * (docs/internals/fail-over.md), and the logs tell of a gap.
 */
import { readFileSync } from "node:fs";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { withNodes } from "@cfs/testkit";
import { expect, test } from "vitest";
import { RawClient } from "../nfs/raw-client.ts";
import { S3Site, send } from "../s3/site.ts";
import { whySkipped } from "../settings.ts";

type Save = (name: string, text: string) => Promise<unknown>;

/** In the inode, in the journal, and in a segment. */
const textOf = (number: number): string => `${number},`.padEnd(number % 20 === 0 ? 600_000 : number % 2 === 0 ? 9_000 : 20, `${number};`);

async function gateways(site: S3Site, nfs: (client: RawClient) => RawClient): Promise<[string, Save][]> {
  const shares = [{ name: "all", metadata: "main", squash: "none" }];
  const client = nfs(await RawClient.connect(await site.gateway({ stores: { main: { type: "cluster", server: site.address } }, shares })));
  const top = await client.mkdir(await client.mount("all"), "nfs");
  const [key, s3] = [await site.key("--user 0"), await site.s3()];
  const put = async (path: string, body = ""): Promise<void> => {
    expect(await send(s3, key, { method: "PUT", path, body })).toMatchObject({ status: 200 });
  };
  await put("/bucket");
  return [
    ["nfs", async (name, text) => client.write(await client.create(top, name), 0, text, 2)],
    ["buckets/bucket", (name, text) => put(`/bucket/${name}`, text)],
  ];
}

test.skipIf(whySkipped("a cluster of several servers") !== null)("nine servers restart in turn", { timeout: 600_000 }, async () => {
  await withNodes({ nodes: 9, drives: 1, serverFlags: ["--shards", "32"] }, async (cluster) => {
    await using site = new S3Site();
    using clients = new DisposableStack();
    site.address = cluster.nodes[0]?.address ?? "";
    const doors = await gateways(site, (client) => clients.use(client));
    for (const folder of ["m1", "m2", "m3", "m4"]) {
      const { path } = await cluster.mount(folder);
      await mkdir(join(path, folder));
      doors.push([folder, (name, text) => writeFile(join(path, folder, name), text, { flush: true })]);
    }
    const state = { isOver: false };
    const writers = doors.map(([folder, save]) => ({ folder, save, count: 0, longestMs: 0 }));
    const writing = writers.map(async (writer) => {
      for (; !state.isOver; await setTimeout(100)) {
        const beganMs = performance.now();
        await writer.save(`f${writer.count}`, textOf(writer.count));
        writer.longestMs = Math.max(writer.longestMs, Math.round(performance.now() - beganMs));
        writer.count++;
      }
    });
    const restart = async (): Promise<void> => {
      for (const node of cluster.nodes) {
        await node.end("SIGTERM");
        const before = writers.map(({ count }) => count);
        await expect.poll(() => writers.filter(({ count }, at) => count < (before[at] ?? 0) + 2).map(({ folder }) => folder)).toEqual([]);
        await cluster.restart(node);
        await cluster.until((all) => all.length > 0 && all.every((one) => one.state === "NODE_UP" && one.leads > 0));
        console.info(`server ${node.number}: stalls of ${writers.map(({ longestMs }) => longestMs).join(", ")} ms`);
        for (const writer of writers) writer.longestMs = 0;
      }
    };
    await Promise.all([...writing, restart().finally(() => (state.isOver = true))]);

    const logs = cluster.mounts.map(({ logPath }) => readFileSync(logPath, "utf8")).join("");
    expect(logs.match(/^.*(the server is away|had suspended).*$/gm)).toBeNull();
    const { path } = await cluster.mount("reader");
    for (const { folder, count } of writers)
      for (let number = 0; number < count; number++)
        expect((await readFile(join(path, folder, `f${number}`), "utf8")) === textOf(number), `${folder}/f${number}`).toBe(true);
    await cluster.cfsMust(["fsck", "--server", site.address]);
  });
});
