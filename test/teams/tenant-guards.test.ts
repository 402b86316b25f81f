/** Needs root and FUSE. What an operator and a later tenant must not reach by a detour. */
import { mkdir, readdir, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { freePort, programArguments, run, TestNode, whyNoMounts, withNodes } from "@cfs/testkit";
import { expect, test } from "vitest";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

const patiently = { timeout: 120_000, interval: 200 };

test.skipIf(why !== null)("restores spare the folders of gateways, and names stay with their owners", { timeout: 300_000 }, () =>
  withNodes({ nodes: 0 }, async (cluster) => {
    const { base } = cluster;
    const node = new TestNode(base, 1, await freePort(), 1);
    const http = `127.0.0.1:${await freePort()}`;
    const [whole, team, teamHome] = [join(base, "whole"), join(base, "team"), join(base, "home")];
    const cfs = async (line: string, home = base): Promise<string> => {
      const env = { ...cluster.environment, HOME: home, CFS_SERVER: node.address };
      const { code, stdout, stderr } = await run(process.execPath, programArguments(line.split(" ")), { env, timeoutMs: 60_000 });
      if (code !== 0) throw new Error(`${line}: ${stdout}${stderr}`);
      return stdout;
    };
    const tokenFor = async (flags: string): Promise<string> =>
      (JSON.parse(await cfs(`admin token create --client ${flags} --json`)) as { token: string }).token;
    await using stack = new AsyncDisposableStack();
    cluster.nodes.push(node);
    const operator = join(base, "operator");
    await Promise.all([whole, team, teamHome, operator].map((path) => mkdir(path)));
    await node.start(["init", "--no-index", "--http", http], { ...cluster.environment, HOME: base });
    await expect.poll(() => cfs("admin tenant list").then(() => true, String), patiently).toBe(true);
    for (const path of [whole, team]) stack.defer(async () => void (await cfs(`umount --lazy ${path}`).catch(String)));
    await cfs(`mount ${whole}`);
    for (const path of [".volumes", "a/.volumes", "b", "secret-cache"]) await mkdir(join(whole, path), { recursive: true });
    for (const name of ["a", "b"]) await cfs(`admin tenant create ${name} --path /${name}`);
    for (const line of ["/ trash=1d", "/secret-cache cache.ttl=1d"]) await cfs(`policy set ${line}`);
    for (const line of ["/ --name all", "/a --name secret"]) await cfs(`admin snapshot create ${line}`);
    await cfs(`enrol --token ${await tokenFor("--grant operator")}`, operator);

    for (const path of ["a/.volumes/old", "a/file"].map((one) => join(whole, one)))
      await writeFile(path, Buffer.alloc(1 << 20), { flush: true }).then(() => rm(path));
    for (const line of [
      "snapshot restore all --yes --path /.volumes",
      "snapshot restore all --yes --path /a/.volumes",
      "trash restore /a/.volumes/old",
    ])
      await expect(cfs(`admin ${line}`, operator)).rejects.toThrow("belongs to cfs");
    for (const line of ["policy set /a quota.bytes=1M", "admin quota set --path /a --bytes 1M"])
      await expect(cfs(line, operator)).rejects.toThrow("lets that trash go early");
    await cfs("policy set /a quota.bytes=3M", operator);
    await cfs("admin trash restore /a", operator);
    expect((await readdir(join(whole, "a"), { recursive: true })).sort()).toEqual([".volumes", "file"]);
    await expect(cfs("admin token list", operator)).rejects.toThrow("the role admin to do this (list token)");

    await cfs(`mount --token ${await tokenFor("--tenant b --grant root")} ${team}`, teamHome);
    await rename(join(whole, "a"), join(whole, "former"));
    await rename(join(whole, "b"), join(whole, "a"));
    await cfs("admin snapshot create /a --name own");
    expect((await readdir(join(whole, "a/.snapshots"))).sort()).toEqual(["all", "own", "secret"]);
    expect((await readdir(join(team, ".snapshots"))).sort()).toEqual(["all", "own"]);
    const metrics = (): Promise<string> => fetch(`http://${http}/metrics`).then((response) => response.text());
    await expect.poll(metrics, patiently).toContain('cfs_cache_directory_files{path="hidden-');
    expect(await metrics()).not.toContain("secret-cache");
  }),
);
