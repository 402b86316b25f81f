/** `cfs info` against the truth: what it calls survivable is taken away. Needs root and FUSE. */
import { randomBytes } from "node:crypto";
import { open, readFile, rename, stat, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { adminService } from "@cfs/api";
import type { FileInfoReply } from "@cfs/api";
import { systemClock } from "@cfs/core";
import { addressOf, UnaryClient } from "@cfs/rpc";
import type { TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Operator } from "../cluster/operator.ts";
import { whySkipped } from "../settings.ts";

const reason = whySkipped("cfs info");
const MiB = 1 << 20;
const patiently = { timeout: 60_000, interval: 300 };

async function infoOf({ cluster }: Operator, path: string, offsetBytes = 0): Promise<FileInfoReply> {
  const { address } = cluster.nodes.find(({ isRunning }) => isRunning) as TestNode;
  await using client = await UnaryClient.open({ clock: systemClock() }, addressOf(address), { timeoutMs: 30_000 });
  return await client.call(adminService.fileInfo, { path, offsetBytes }, { timeoutMs: 30_000 });
}

test.skipIf(reason !== null)("one server: each kind of place, and a file that survives two drives and not three", async () => {
  await Operator.with({ nodes: 1, drives: 6 }, async (operator) => {
    const at = (name: string): string => join(operator.mount.path, name);
    const info = (path: string, offsetBytes = 0): Promise<FileInfoReply> => infoOf(operator, path, offsetBytes);
    const data = randomBytes(4 * MiB);
    await writeFile(at("large"), data, { flush: true });
    await writeFile(at("text"), Buffer.alloc(2 * MiB, "compressible "), { flush: true });
    await symlink("large", at("link"));
    {
      await using sparse = await open(at("sparse"), "w");
      await sparse.write(randomBytes(8192), 0, 8192, 2 ** 40);
    }
    // No sync: the mount may still have all of this.
    await writeFile(at("tiny\n"), "hello");
    expect(await info("/tiny\n")).toMatchObject({
      path: String.raw`/tiny\x0a`,
      bytes: { inlineBytes: 5 },
      survives: { drives: 2, servers: 0 },
    });
    expect(await info("/")).toMatchObject({ type: "directory", entries: 5, drives: [], replicas: [{ role: "serves", copies: 3 }] });
    expect(await info("/link")).toMatchObject({ type: "symlink" });
    await expect(info("/large/x")).rejects.toThrow(/NOT_DIRECTORY/);
    await expect(info("/nothing")).rejects.toThrow(/has no \/nothing/);
    for (const path of ["", "large", "/..", "/a\0"]) await expect(info(path)).rejects.toThrow(/INVALID/);
    await operator.settled();
    expect((await info("/sparse")).bytes).toMatchObject({ holeBytes: 2 ** 40, drivesBytes: 8192 });
    expect((await info("/text")).bytes.compressedBytes).toBeLessThan(MiB / 4);
    expect(await info("/large", 3 * MiB + 1)).toMatchObject({ examinedBeginBytes: 3 * MiB, bytes: { drivesBytes: MiB } });

    await operator.must("admin snapshot create / --name before");
    {
      await using large = await open(at("large"), "r+");
      await large.write(data.fill(1, 0, 4096), 0, 4096, 0);
    }
    expect(await info("/large")).toMatchObject({ snapshot: "before", bytes: { snapshotBytes: 4 * MiB - 4096, sharedBytes: 0 } });
    await operator.settled();
    await operator.cluster.cfsMust(["clone", at("text"), at("twin")]);
    expect(await info("/twin")).toMatchObject({ snapshot: "", bytes: { sharedBytes: 2 * MiB } });

    const { stdout } = await operator.cluster.cfsMust(["info", at("link"), "--segments"]);
    expect(stdout).toMatch(/^\/large\n[^]*survives +the loss of any 2 drives; not that of a server\n[^]*on the drives, as 4\+2/);
    expect(stdout).toContain(`inode ${(await stat(at("large"))).ino}\n`);
    const { drives, survives } = await info("/large");
    expect([drives.length, survives.drives]).toEqual([6, 2]);
    for (const { path } of drives.slice(0, 2)) await rename(path, `${path}.gone`);
    const missing = async (): Promise<number> => (await info("/large")).drives.filter(({ isReadable }) => !isReadable).length;
    await expect.poll(missing, patiently).toBe(2);
    expect(await info("/large")).toMatchObject({ survives: { drives: 0 }, bytes: { unreadableBytes: 0 } });
    const cold = await operator.cluster.mount("cold");
    expect((await readFile(join(cold.path, "large"))).equals(data)).toBe(true);

    await expect.poll(async () => (await info("/")).survives.drives, patiently).toBe(2);
    const third = drives[2]?.path ?? "";
    await rename(third, `${third}.gone`);
    await expect.poll(async () => (await info("/text")).survives.drives, patiently).toBe(-1);
    await expect(readFile(join(cold.path, "text"))).rejects.toThrow(/EIO/);
    const lost = await operator.cfs("info /text");
    expect([lost.code, lost.stdout]).toEqual([3, expect.stringContaining("2.00 MiB cannot be read now")]);
    expect(await readFile(join(cold.path, "tiny\n"), "utf8")).toBe("hello");
  });
});

test.skipIf(reason !== null)("three racks: the file survives the one that serves it, and then no other", async () => {
  const prepare = (node: TestNode): void => void (node.flags = [...node.flags, "--label", `rack=r${node.number}`]);
  await Operator.with({ nodes: 3, drives: 2, prepare }, async (operator) => {
    const coordinator = (await operator.cluster.serving()).number;
    const servingOf = ({ replicas }: FileInfoReply): number => replicas.find(({ role }) => role === "serves")?.node ?? 0;
    // The records of the file must be on another server than the one that answers.
    let path = "";
    for (let count = 0; path === "" || servingOf(await infoOf(operator, path)) === coordinator; count++) {
      expect(count).toBeLessThan(30);
      await operator.write(`d${count}`, 1);
      path = `/d${count}/large`;
    }
    await operator.settled();
    await expect.poll(async () => (await infoOf(operator, path)).survives, patiently).toEqual({ drives: 2, servers: 1, domains: 1 });
    const before = await infoOf(operator, path);
    expect(before).toMatchObject({ domainLabel: "rack", metadataSurvives: { drives: 3 } });
    expect(before.drives.map(({ domain }) => domain)).toEqual([1, 1, 2, 2, 3, 3].map((node) => `rack=r${node}`));
    const serving = servingOf(before);
    await operator.node(serving).end("SIGKILL");
    await operator.compare();
    const after = (): Promise<unknown> => infoOf(operator, path).catch(String);
    await expect.poll(after, patiently).toMatchObject({ survives: { drives: 0, servers: 0, domains: 0 }, bytes: { degradedBytes: MiB } });
    const text = await operator.must(`info ${path}`);
    expect(text).toMatch(new RegExp(`survives +no further loss[^]*server ${serving} \\(rack=r${serving}\\) is down`));
  });
});

test.skipIf(reason !== null)("commands find the other servers when the one that a mount was given is dead", async () => {
  await Operator.with({ nodes: 3, drives: 1 }, async (operator) => {
    const [{ cluster }, dead] = [operator, operator.node(1)];
    const { path } = await cluster.mount("first", dead);
    await operator.write("d", 1);
    await dead.end("SIGKILL");
    await operator.until(/server 1 .*down/);
    expect((await cluster.cfsMust(["info", join(path, "d/small")])).stdout).toContain("/d/small");
    expect((await cluster.cfsMust(["admin", "top-dirs", path])).stdout).toContain("(total)");
    await operator.must("admin dashboard", dead);
    const alone = await operator.cfs("admin status", dead);
    const other = /answers: cfs admin status --server (\S+)/.exec(alone.stderr)?.[1];
    expect([alone.code, cluster.nodes.slice(1).some(({ address }) => address === other)]).toEqual([1, true]);
    const { stdout } = await cluster.cfs(["admin", "status", "--server", `${dead.address},${other}`]);
    expect(stdout).toMatch(new RegExp(`^server ${other} [^]*coordinator \\(server [23]\\) up `));
  });
});
