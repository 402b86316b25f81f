/** Needs root and FUSE. Quotas as an administrator and a user meet them, also after a crash. */
import { link, mkdir, rename, rm, stat, statfs, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { freePort, whyNoMounts, withCluster } from "@cfs/testkit";
import { expect, test } from "vitest";
import { RawClient, withMode } from "../nfs/raw-client.ts";
import { Site } from "../nfs/site.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

const mebi = 1 << 20;
/** Node has no name for EDQUOT. */
const exceeded = { errno: -122 };

test.skipIf(why !== null)("a quota stops the call that crosses it, and stays exact", { timeout: 180_000 }, () =>
  withCluster({ drives: 1, shards: 3 }, async (cluster) => {
    const { path } = await cluster.mount();
    const json = async (...args: string[]): Promise<unknown> => JSON.parse((await cluster.cfsMust([...args, "--json"])).stdout);
    const admin = (...args: string[]): string[] => ["admin", ...args, "--server", cluster.address];
    const team = join(path, "team");
    await mkdir(join(team, "data"), { recursive: true });
    await writeFile(join(team, "data/old"), Buffer.alloc(3 * mebi, 1));

    const wrong = await cluster.cfs(admin("quota", "set", "--path", team, "--bytes", "1M", "--soft", "2M"));
    expect(wrong.stderr).toMatch(/quota.soft-bytes=.* is not below/);
    await link(join(team, "data/old"), join(path, "no border yet"));
    const set = await json(...admin("quota", "set", "--path", team, "--bytes", "8M", "--inodes", "1K"));
    expect(set).toMatchObject({ quota: { path: "/team", isCounted: true, used: { bytes: 3 * mebi, inodes: 3 } } });
    expect(await statfs(join(team, "data"))).toMatchObject({ blocks: 2048, bavail: 1280, files: 1000, ffree: 997 });
    await expect(rename(join(team, "data"), join(path, "data"))).rejects.toThrow(/EXDEV/);

    await writeFile(join(team, "fits"), Buffer.alloc(5 * mebi, 2), { flush: true });
    await cluster.kill9Server();
    await cluster.startServer();
    await expect(writeFile(join(team, "more"), "x")).rejects.toMatchObject(exceeded);
    expect((await stat(join(team, "more"))).size).toBe(0);
    await writeFile(join(team, "fits"), "overwritten", { flag: "r+", flush: true });

    await cluster.cfsMust(admin("quota", "set", "--user", "root", "--soft", "1M"));
    const full = { kind: "directory", state: "full", used: { bytes: 8 * mebi, inodes: 5 } };
    expect(await json("quota", team)).toMatchObject({ quotas: [full, { kind: "user", id: 0, state: "soft" }] });
    expect((await cluster.cfsMust(admin("quota", "list"))).stdout).toMatch(/\/team .* full\n.*user 0 .* above soft/);
    expect((await cluster.cfs(admin("status"))).stdout).toContain("1 quota is used up");

    await rm(join(team, "fits"));
    // The kernel says a moment later that it has closed the file.
    await expect.poll(async () => (await statfs(team)).bavail, { timeout: 60_000 }).toBe(1280);
    await writeFile(join(team, "more"), Buffer.alloc(5 * mebi, 3));
    await cluster.cfsMust(admin("quota", "remove", "--path", team));
    await writeFile(join(team, "free"), Buffer.alloc(mebi, 4), { flush: true });
    await rename(join(team, "data"), join(path, "data"));
    await cluster.cfsMust(["fsck", "--server", cluster.address]);
  }),
);

test("NFS clients get DQUOT, NBD clients ENOSPC, and the metric of the alert counts both", { timeout: 180_000 }, async () => {
  await using site = new Site();
  const [port, httpPort, nbdPort] = await Promise.all([freePort(), freePort(), freePort()]);
  const server = `127.0.0.1:${port}`;
  const cfs = (line: string): Promise<string> => site.cfs(...line.split(" "), "--server", server);
  const flags = ["--listen", server, "--http", `127.0.0.1:${httpPort}`, "--shards", "3", "--json"];
  await site.start(["server", "start", "--data", site.directory("drive"), ...flags], port);
  const shares = [{ name: "/all", metadata: "main", squash: "none" }];
  using client = await RawClient.connect(await site.gateway({ stores: { main: { type: "cluster", server } }, shares }));
  const root = await client.mount("/all");
  const team = await client.mkdir(root, "team");
  const file = await client.create(team, "file");
  await cfs("admin quota set --path /team --bytes 1M --inodes 2");
  for (const at of [0, mebi / 2]) await client.write(file, at, "x".repeat(mebi / 2));
  expect(await client.status("WRITE", file, BigInt(mebi), 1, 0, "x")).toBe("DQUOT");
  expect(await client.status("MKDIR", team, "more", ...withMode(0o777))).toBe("DQUOT");
  expect(await client.status("RENAME", team, "file", root, "file")).toBe("XDEV");
  await client.write(file, 0, "overwritten");
  await client.commit(file);

  await cfs("volume create disk --size 64M");
  await cfs("admin quota set --path /.volumes --bytes 4M");
  await site.start(["gateway", "nbd", "--server", server, "--listen", String(nbdPort)], nbdPort);
  const qemuIo = async (...commands: string[]): Promise<string> => {
    const words = ["-f", "raw", ...commands.flatMap((one) => ["-c", one]), `nbd://127.0.0.1:${nbdPort}/disk`];
    const { stdout, stderr } = await site.run("qemu-io", ...words);
    return stdout + stderr;
  };
  expect(await qemuIo("write -P 1 0 3M", "write 8M 2M")).toMatch(/^wrote 3145728.*write failed: No space left on device/s);
  // Also far above its limit a disk can be opened, overwritten and trimmed.
  await cfs("admin quota set --path /.volumes --bytes 1M");
  const metrics = async (): Promise<string> => (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text();
  await expect.poll(metrics, { timeout: 60_000, interval: 250 }).toMatch(/^cfs_quotas\{.*state="full".*\} 2$/m);
  expect(await qemuIo("read -P 1 0 3M", "write -P 2 0 1M", "flush", "discard 0 64M", "write 8M 64k")).not.toMatch(/fail|error|can't/i);
  await cfs("admin quota set --path /.volumes --bytes 1K");
  await cfs("volume delete disk");
});
