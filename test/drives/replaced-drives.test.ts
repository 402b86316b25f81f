/** Needs root and /dev/fuse. A server moves to other disks, and its command line stays the same. */
import { randomBytes } from "node:crypto";
import { mkdir, readdir, readFile, rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { programArguments, run, withNodes } from "@cfs/testkit";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";

const options = { skip: whySkipped("replaced drives") !== null, timeout: 400_000 };

test("a server starts after all its drives were replaced and pulled, and the doctor checks the new ones", options, () =>
  withNodes({ nodes: 1, serverFlags: ["--shards", "1"] }, async (cluster) => {
    const [node = expect.unreachable()] = cluster.nodes;
    const env = { ...cluster.environment, HOME: join(cluster.base, "home") };
    await node.end("SIGTERM");
    await node.start(["start"], env);
    const [mount, bytes] = [await cluster.mount(), randomBytes(2 << 20)];
    await writeFile(join(mount.path, "file"), bytes, { flush: true });
    await mount.umount();
    const fresh = node.data.map((path) => `${path}-new`);
    for (const old of node.data) {
      await mkdir(`${old}-new`, { mode: 0o700 });
      await cluster.cfsMust(["admin", "drive", "replace", old, `${old}-new`, "--server", node.address]);
    }
    await node.end("SIGKILL");
    for (const old of node.data) await rename(old, `${old}-pulled`);

    const doctor = ["doctor", ...node.data.flatMap((path) => ["--data", path]), "--listen", node.address];
    const { stdout } = await run(process.execPath, programArguments(doctor), { env, timeoutMs: 90_000 });
    expect(new Set(stdout.match(/n1d\d[\w-]*/g))).toEqual(new Set(["n1d1-new", "n1d2-new"]));

    // While the new disks are not mounted either, no start makes a second file system.
    for (const path of fresh) await rename(path, `${path}-away`).then(() => mkdir(path));
    for (const command of ["start", "init"]) await expect(node.start([command], env)).rejects.toThrow("has used these directories");
    expect((await Promise.all([...fresh, ...node.data].map((path) => readdir(path)))).flat()).toEqual([]);
    for (const path of fresh) await rename(`${path}-away`, path);

    await node.start(["start", "--no-create"], { ...env, CFS_DRIVE_WAIT: "1h" });
    expect((await readFile(join((await cluster.mount("again")).path, "file"))).equals(bytes)).toBe(true);
  }),
);
