/** Needs root and FUSE. A mount shows one directory, beside a mount of the whole file system. */
import { chmod, mkdir, readdir, readFile, rename, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { whyNoMounts, withCluster } from "@cfs/testkit";
import { expect, test } from "vitest";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

test.skipIf(why !== null)("a directory is the root of a mount, for programs and for commands", { timeout: 120_000 }, () =>
  withCluster({ drives: 1, shards: 3 }, async (cluster) => {
    const whole = (await cluster.mount()).path;
    const team = join(whole, "projects/a, b");
    await mkdir(join(team, "old"), { recursive: true });
    await writeFile(join(whole, "outside"), "");
    const { path } = await cluster.mount({ name: "team", flags: ["--subdir", "/projects/a, b/"] });
    expect(await readdir(path)).toEqual(["old"]);
    expect((await stat(path)).ino).toBe((await stat(team)).ino);

    await writeFile(join(path, "old/file"), "mine");
    await rename(join(path, "old/file"), join(path, "file"));
    expect(await readFile(join(team, "file"), "utf8")).toBe("mine");

    // The kernel has cached the top directory and its names, and must forget them.
    await expect(stat(join(path, "new"))).rejects.toThrow(/ENOENT/);
    await Promise.all([chmod(team, 0o750), writeFile(join(team, "new"), "theirs"), rm(join(team, "old"), { recursive: true })]);
    expect((await stat(path)).mode & 0o777).toBe(0o750);
    expect(await readFile(join(path, "new"), "utf8")).toBe("theirs");
    expect((await readdir(path)).sort()).toEqual(["file", "new"]);

    await cluster.cfsMust(["clone", join(path, "file"), join(path, "copy")]);
    expect(await readFile(join(path, "copy"), "utf8")).toBe("mine");

    // What mount(8) runs for a line of fstab.
    const listed = join(cluster.base, "listed");
    await mkdir(listed);
    await cluster.cfsMust(["mount-helper", `${cluster.address}:/projects`, listed, "-o", "ro,_netdev"]);
    const names = await readdir(listed);
    await cluster.cfsMust(["umount", listed]);
    expect(names).toEqual(["a, b"]);

    const wrong = join(cluster.base, "wrong");
    await mkdir(wrong);
    await expect(cluster.cfsMust(["mount", "--server", cluster.address, "--subdir", "/outside", wrong])).rejects.toThrow(/no directory/);
    expect(await readdir(wrong)).toEqual([]);

    const lock = ["policy", "set", path, "retention=1h"];
    await rename(join(whole, "projects"), join(whole, "archive"));
    await expect(cluster.cfsMust(lock)).rejects.toThrow("was moved");
    await mkdir(team, { recursive: true });
    await writeFile(join(team, "file"), "of another team");
    for (const words of [lock, ["admin", "discard", path, "--yes"], ["clone", join(path, "file"), join(path, "second")]])
      await expect(cluster.cfsMust(words)).rejects.toThrow("was moved");
    expect(await readdir(team)).toEqual(["file"]);
    await rename(join(whole, "projects"), join(whole, "other"));
    await rename(join(whole, "archive"), join(whole, "projects"));
    expect((await cluster.cfsMust(lock)).stdout).toContain("/projects/a, b: retention=1h");
  }),
);
