/**
 * Compares `cfs clone` with `cp -a` on a new server:
 * `node --conditions=cfs-source clone.ts [FILES]`, as root.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { loadavg } from "node:os";
import { join } from "node:path";
import { Cluster } from "@cfs/testkit";

const filesPerDirectory = 100;
const timeoutMs = 3_600_000;
/** As in source code: half of the files are inline. */
const sizesBytes = [500, 2_000, 8_000, 30_000];

async function compare(fileCount: number): Promise<void> {
  await using cluster = await Cluster.start();
  let mount = await cluster.mount();
  const at = (path: string): string => join(mount.path, path);
  for (let index = 0; index < fileCount; index++) {
    const directory = at(`tree/${Math.floor(index / filesPerDirectory)}`);
    if (index % filesPerDirectory === 0) mkdirSync(directory, { recursive: true });
    writeFileSync(join(directory, `${index}`), crypto.getRandomValues(new Uint8Array(sizesBytes[index % sizesBytes.length] ?? 0)));
  }
  await cluster.cfsMust(["admin", "snapshot", "create", at("tree"), "--name", "s"]);
  const cp = ["-ec", 'cp -a "$0/tree" "$0/cp"; sync -f "$0"', mount.path];
  const ways = {
    "cfs version": () => cluster.cfsMust(["version"]),
    "cfs clone": () => cluster.cfsMust(["clone", at("tree"), at("live")], timeoutMs),
    "cfs clone of a snapshot": () => cluster.cfsMust(["clone", at("tree/.snapshots/s"), at("old")], timeoutMs),
    "cp -a, and sync": () => cluster.run("sh", cp, timeoutMs),
  };
  for (const [name, run] of Object.entries(ways)) {
    // Each begins with empty caches.
    await mount.umount();
    mount = await cluster.mount();
    const beginMs = performance.now();
    const { code, stderr } = await run();
    if (code !== 0) throw new Error(`${name} failed: ${stderr}`);
    process.stdout.write(`${name}: ${((performance.now() - beginMs) / 1000).toFixed(2)} s, load ${loadavg()[0]}\n`);
  }
}

await compare(Number(process.argv[2] ?? 100_000));
