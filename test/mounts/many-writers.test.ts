/**
 * Needs root, FUSE, Python and the history of the repository. Many writers in one directory and in
 * one file, also with mounts and servers of 0.3.0.
 */
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { freePort, run, withNodes } from "@cfs/testkit";
import { describe, expect, test } from "vitest";
import { Site } from "../nfs/site.ts";
import { buildMs, builtRelease } from "../releases/built-release.ts";
import { whySkipped } from "../settings.ts";

const script = join(import.meta.dirname, "src/many-writers.py");
const stepCount = 40;

/** Returns what has gone wrong. */
async function writeTogether(name: string, mounts: readonly string[]): Promise<string> {
  let failures = "";
  for (const kind of ["directory", "file"]) {
    const paths = mounts.map((mount) => join(mount, `${name}-${kind}`));
    const { code, stderr } = await run("python3", [script, kind, String(stepCount), ...paths], { timeoutMs: 300_000 });
    if (code !== 0) failures += `${name} ${kind}: ${stderr}`;
  }
  return failures;
}

describe.skipIf(whySkipped("many writers") !== null)("many writers see each other's calls", { timeout: buildMs }, () => {
  test("on three servers, alone and beside a mount of 0.3.0", async () => {
    const release = await builtRelease("83892ea5");
    await withNodes({ nodes: 3, drives: 1, serverFlags: ["--shards", "6", "--no-index"] }, async (cluster) => {
      const [server, mounts] = [cluster.nodes[0]?.address ?? "", [] as string[]];
      for (const name of ["a", "b", "c"]) mounts.push((await cluster.mount(name)).path);
      expect(await writeTogether("new", mounts), cluster.report()).toBe("");

      const old = join(cluster.base, "old");
      const byRelease = async (...words: string[]): Promise<void> =>
        expect(await run(release, words, { env: cluster.environment, timeoutMs: 120_000 })).toMatchObject({ code: 0 });
      await using stack = new AsyncDisposableStack();
      await mkdir(old);
      stack.defer(() => byRelease("umount", old));
      await byRelease("mount", "--server", server, old);
      expect(await writeTogether("mixed", [...mounts, old]), cluster.report()).toBe("");
      await cluster.cfsMust(["fsck", "--server", server]);
    });
  });

  test("on a server of 0.3.0", async () => {
    const release = await builtRelease("83892ea5");
    await using site = new Site();
    const port = await freePort();
    const [address, mounts] = [`127.0.0.1:${port}`, [site.directory("a"), site.directory("b")]];
    await site.service([release, "server", "start", "--data", site.directory("drive"), "--listen", address, "--shards", "4"], port);
    for (const mount of mounts) await site.cfs("mount", "--server", address, mount);
    expect(await writeTogether("new", mounts)).toBe("");
    for (const mount of mounts) await site.cfs("umount", mount);
  });
});
