/** Needs root and FUSE. A discard in the directory of a tenant, whose mount still uses it. */
import { randomBytes } from "node:crypto";
import { link, mkdir, open, readdir, readFile, stat, statfs, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { errnoByCode } from "@cfs/core";
import { freePort, programArguments, run, TestNode, whyNoMounts, withNodes } from "@cfs/testkit";
import { expect, test } from "vitest";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

const patiently = { timeout: 120_000, interval: 100 };
const large = randomBytes(1 << 20);

test.skipIf(why !== null)("a tenant keeps its open files and its hard links, and gets its space back", { timeout: 300_000 }, () =>
  withNodes({ nodes: 0 }, async (cluster) => {
    const { base } = cluster;
    const node = new TestNode(base, 1, await freePort(), 1);
    const [whole, team, teamHome] = [join(base, "whole"), join(base, "team"), join(base, "home")];
    const cfs = async (line: string, home = base): Promise<string> => {
      const env = { ...cluster.environment, HOME: home };
      const { code, stdout, stderr } = await run(process.execPath, programArguments(line.split(" ")), { env, timeoutMs: 60_000 });
      if (code !== 0) throw new Error(`${line}: ${stdout}${stderr}`);
      return stdout;
    };
    const admin = (line: string, home = base): Promise<string> => cfs(`admin ${line} --server ${node.address}`, home);
    const usedMiB = (): Promise<number> =>
      statfs(team).then(({ blocks, bfree, bsize }) => Math.floor(((blocks - bfree) * bsize) / 2 ** 20));
    await using stack = new AsyncDisposableStack();
    cluster.nodes.push(node);
    await Promise.all([whole, team, teamHome].map((path) => mkdir(path)));
    await node.start(["init", "--shards", "2", "--no-index"], { ...cluster.environment, HOME: base });
    await expect.poll(() => readFile(node.logPath, "utf8"), patiently).toContain("this node serves");
    for (const path of [whole, team])
      stack.defer(() =>
        cfs(`umount --lazy ${path}`)
          .then(String, String)
          .then(() => undefined),
      );
    await cfs(`mount --server ${node.address} ${whole}`);
    await mkdir(join(whole, "a/.volumes"), { recursive: true });
    await admin("tenant create a --path /a");
    await admin("quota set --path /a --bytes 16M");
    const { token } = JSON.parse(await admin("token create --client --tenant a --grant root --json")) as { token: string };
    await cfs(`mount --token ${token} ${team}`, teamHome);

    await mkdir(join(team, "v/in"), { recursive: true });
    for (const name of ["v/in/open", "v/in/1", "v/in/2", "v/3", "v/linked"]) await writeFile(join(team, name), large, { flush: true });
    await link(join(team, "v/linked"), join(team, "kept"));
    await using opened = await open(join(team, "v/in/open"), "r+");
    await expect.poll(usedMiB, patiently).toBe(5);
    await expect(admin("discard /a/v --yes", teamHome)).rejects.toThrow("belongs to a tenant");
    await expect(admin("discard /a/.volumes --yes")).rejects.toThrow("belongs to cfs");
    const { place } = JSON.parse(await admin("discard /a/v --yes --json")) as { place: string };
    await expect.poll(() => readdir(join(whole, place), { recursive: true }), patiently).toEqual(["in", "in/open"]);
    await cfs(`fsck --server ${node.address}`);
    expect(await readdir(team)).not.toContain("v");

    await opened.write("still open", 0);
    await opened.sync();
    expect((await readFile(join(whole, place, "in/open"), "latin1")).slice(0, 10)).toBe("still open");
    await expect.poll(usedMiB, patiently).toBe(2);
    const fill = async (): Promise<void> => {
      for (let number = 1; number < 32; number++) await opened.write(large, 0, large.length, number * large.length);
    };
    await expect(fill()).rejects.toMatchObject({ errno: -errnoByCode.QUOTA });
    await opened.close();
    await expect.poll(() => readdir(join(whole, ".cfs-draft-discard-0")), patiently).toEqual([]);
    await expect.poll(usedMiB, patiently).toBe(1);
    expect([(await stat(join(team, "kept"))).nlink, large.equals(await readFile(join(team, "kept")))]).toEqual([1, true]);
    await cfs(`fsck --server ${node.address}`);

    await mkdir(join(team, "last"));
    await writeFile(join(team, "last/held"), "of a", { flush: true });
    await admin("retention hold /a/last/held");
    await admin("discard /a/last --yes");
    await admin("tenant remove a");
    await expect(admin("tenant create b --path /a")).rejects.toThrow("is not deleted yet");

    // Only a cluster with certificates can share a directory.
    await mkdir(join(whole, "above/shared"), { recursive: true });
    await admin(`site token /above/shared --listen 127.0.0.1:${await freePort()}`);
    for (const path of ["/above", "/above/shared"])
      await expect(admin(`discard ${path} --yes`)).rejects.toThrow("shared with another site");
  }),
);
