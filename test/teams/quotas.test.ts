/** Needs root and FUSE. Quotas as an administrator and a user meet them, also after a crash. */
import { link, mkdir, rename, rm, stat, statfs, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { whyNoMounts, withCluster } from "@cfs/testkit";
import { expect, test } from "vitest";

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
    expect(wrong.stderr).toMatch(/soft limit .* not below/);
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
