/** Needs root and FUSE. Two ordinary users delete by mistake, and get their files back. */
import { randomBytes } from "node:crypto";
import { chmod, mkdir, open, readFile, rm, statfs, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { TrashReply } from "@cfs/api";
import type { TrashItem } from "@cfs/mount";
import { programArguments, whyNoMounts, withCluster } from "@cfs/testkit";
import type { Cluster } from "@cfs/testkit";
import { expect, test } from "vitest";
import { expectCleanFsck } from "../crash/workload.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

const mebi = 1 << 20;

function userOf(cluster: Cluster, uid: number, directory: string) {
  const run = (...args: string[]) =>
    cluster.run("setpriv", [`--reuid=${uid}`, `--regid=${uid}`, "--groups=3000", "env", "-C", directory, ...args]);
  const trash = (...args: string[]) => run(process.execPath, ...programArguments(["trash", ...args]));
  const must = async (ended: ReturnType<typeof run>): Promise<string> => {
    const { stdout, stderr, ...rest } = await ended;
    expect(rest, stdout + stderr).toMatchObject({ code: 0 });
    return stdout;
  };
  const json = async (...args: string[]) => JSON.parse(await must(trash(...args, "--json"))) as { entries: TrashItem[] };
  return { trash, json, sh: (script: string) => must(run("sh", "-ec", script)) };
}

async function admin(cluster: Cluster, ...args: string[]): Promise<TrashReply> {
  return JSON.parse((await cluster.cfsMust(["admin", "trash", ...args, "--json", "--server", cluster.address])).stdout) as TrashReply;
}

const makeTree = `
  mkdir -p tree/a/b tree/empty tree/many; echo small >tree/a/small; head -c 3000000 /dev/urandom >tree/a/b/large
  ln tree/a/small tree/twin; ln tree/a/b/large outside; ln -s a/small tree/link; mkfifo tree/pipe; chmod 2750 tree/a; chmod 400 tree/twin
  setfacl -m u:1002:rx,d:g:3000:r tree/a/b; setfattr -n user.note -v kept tree/a tree/a/b/large; cd tree/many; seq 450 | xargs touch`;
const describeTree = `
  find tree -printf '%p %y %m %U %G %n %l\\n' | sort; find tree -type f | sort | xargs cksum; find tree -type f -printf '%p %T@\\n' | sort
  getfacl -cn tree/a/b; getfattr -d tree/a tree/a/b/large`;

test.skipIf(why !== null)("users restore their trees and versions, and see no names of others", { timeout: 240_000 }, () =>
  withCluster({ drives: 1, shards: 3 }, async (cluster) => {
    await chmod(cluster.base, 0o755);
    const [{ path }, other] = [
      await cluster.mount({ flags: ["--allow-other"] }),
      await cluster.mount({ name: "other", flags: ["--no-allow-other"] }),
    ];
    const data = join(path, "data");
    for (const directory of [data, join(path, "scratch")]) await mkdir(directory).then(() => chmod(directory, 0o1777));
    const [ada, bob] = [userOf(cluster, 1001, data), userOf(cluster, 1002, data)];
    await ada.sh(makeTree);
    await writeFile(join(data, "tree/of-root"), "root's");
    const before = await ada.sh(describeTree);
    await admin(cluster, "set", data, "--keep", "7d");

    // A shell that stands in a removed directory keeps it alive in the kernel.
    await using _standing = await open(join(data, "tree/a"));
    await ada.sh("rm -rf tree; test ! -e tree; mkdir ../scratch/d; echo >../scratch/d/f; rm -r ../scratch/d");
    await bob.sh("echo 1 >secret; echo 2 >new; mv new secret; rm secret; echo 3 >secret");
    await expect.poll(async () => (await admin(cluster, "show")).entryCount).toBe(463);
    const { entries } = await bob.json("list", path);
    expect(entries.map((entry) => entry.path)).toEqual(["/data/secret", "/data/secret"]);
    expect(entries[0]).toMatchObject({ localPath: join(data, "secret") });
    expect((await ada.trash("list")).stdout).toMatch(/^deleted .*\n.*\/tree\/ with 460 entries\n461 entries; --all/);
    expect((await cluster.cfs(["trash", "empty", data])).stderr).toMatch(/462 of them of other users\n.*--yes/);
    const atTerminal = "import pty, sys; pty.spawn(sys.argv[1:])";
    const refused = await cluster.run("sh", [
      "-c",
      `echo n | python3 -c '${atTerminal}' "$@"`,
      "sh",
      process.execPath,
      ...programArguments(["trash", "empty", data]),
    ]);
    expect(refused.stdout).toMatch(/Purge 463 entries.*nothing was changed/s);
    await ada.sh("mkdir -m 700 ../scratch/closed");
    expect((await bob.trash("restore", "../scratch/closed/dir")).stderr).toContain("you may not enter /scratch/closed");
    expect((await bob.trash("restore", "tree")).stderr).toContain("your trash has no /data/tree");
    expect(await ada.json("restore", "tree")).toMatchObject({ restoredCount: 461 });
    expect(await ada.sh(describeTree)).toBe(before);

    expect((await bob.trash("restore", "secret")).stderr).toContain("--to");
    expect((await bob.trash("restore", "secret", "--to", "tree/stolen")).stderr).toContain("you may not write");
    await bob.json("restore", "secret", "--to", "newest");
    await bob.json("restore", "first", "--id", entries[1]?.id ?? "");
    expect(await bob.sh("cat first newest secret")).toBe("1\n2\n3\n");

    // Another mount deletes, and still has a file open. One file comes back first, then the rest.
    await using held = await open(join(other.path, "data/tree/a/b/large"));
    await rm(join(other.path, "data/outside"));
    await rm(join(other.path, "data/tree/a"), { recursive: true });
    expect(await ada.json("restore", "tree/a/b/large")).toMatchObject({ restoredCount: 3 });
    await held.close();
    expect(await ada.json("restore", ".")).toMatchObject({ restoredCount: 2 });
    expect(await ada.sh(describeTree)).toBe(before);

    await ada.sh("rm -rf tree outside");
    await cluster.kill9Server();
    await cluster.startServer();
    expect(await ada.json("empty")).toMatchObject({ count: 460, leftCount: 2 });
    await expectCleanFsck(cluster);
    expect((await bob.trash("list", other.path)).code).not.toBe(0);
    expect(await admin(cluster, "off", "/data")).toMatchObject({ directories: [], entryCount: 2 });
  }),
);

/** One thread acts for several users in turn, as that of a file server does. */
const deleteAsUsers = `
import ctypes, os
for uid, name in ((1003, "first"), (1004, "second"), (0, "third")):
    ctypes.CDLL(None).setfsuid(uid)
    os.unlink(name)`;

test.skipIf(why !== null)("the trash names who has deleted, and that user can undo it", { timeout: 240_000 }, () =>
  withCluster({ drives: 1, shards: 2 }, async (cluster) => {
    await chmod(cluster.base, 0o755);
    const { path } = await cluster.mount({ flags: ["--allow-other"] });
    await chmod(path, 0o777);
    const [ada, bob, root] = [userOf(cluster, 1001, path), userOf(cluster, 1002, path), userOf(cluster, 0, path)];
    await ada.sh("umask 0; mkdir lab lab/tree; cd lab; touch tree/a replaced other first second third");
    await admin(cluster, "set", "/lab", "--keep", "7d");
    await bob.sh("cd lab; rm -r tree; mv other replaced");
    await root.sh(`cd lab; python3 -c '${deleteAsUsers}'`);
    const removers = (await root.json("list", "lab", "--all")).entries.map(({ name, removerUid }) => [name, removerUid]);
    expect(Object.fromEntries(removers)).toEqual({ tree: 1002, a: 1002, replaced: 1002, first: 1003, second: 1004, third: 0 });
    expect((await bob.trash("list", "lab")).stdout).toMatch(/^deleted +by .*\n.* 1002 .* 1001 /);
    expect(await bob.json("restore", "lab/tree")).toMatchObject({ restoredCount: 2 });
  }),
);

test.skipIf(why !== null)("on full drives a delete gives space back, and entries expire", { timeout: 240_000 }, () =>
  withCluster({ drives: 1, driveKind: "tmpfs", driveBytes: 300 * mebi }, async (cluster) => {
    const { path } = await cluster.mount();
    const bytes = randomBytes(8 * mebi);
    const write = (name: string): Promise<void> => writeFile(join(path, name), bytes, { flush: true });
    await admin(cluster, "set", "/", "--keep", "7d");
    let count = 0;
    await expect(async () => {
      for (;;) await write(`f${count++}`);
    }).rejects.toMatchObject({ code: "ENOSPC" });
    for (let index = 0; index < 14; index++) await rm(join(path, `f${index}`));
    const availableBytes = (): Promise<number> => statfs(path).then(({ bavail, bsize }) => bavail * bsize);
    await expect.poll(availableBytes, { timeout: 60_000 }).toBeGreaterThan(32 * mebi);
    await cluster.cfsMust(["trash", "restore", join(path, "f13")]);
    expect((await readFile(join(path, "f13"))).equals(bytes)).toBe(true);
    await cluster.cfsMust(["trash", "empty", path]);
    expect(await admin(cluster, "set", "/", "--keep", "1s")).toMatchObject({ entryCount: 0, heldBytes: 0 });
    await writeFile(join(path, "short"), "");
    await rm(join(path, "short"));
    await using root = await open(path);
    await root.sync();
    await expect.poll(async () => (await admin(cluster, "show")).entryCount).toBe(0);
  }),
);

// On full drives the servers would purge a trash that exceeds its quota.
test.skipIf(why !== null)("a quota refuses one file, and the other one comes back", () =>
  withCluster({ drives: 1 }, async (cluster) => {
    const { path } = await cluster.mount();
    await admin(cluster, "set", "/", "--keep", "7d");
    await mkdir(join(path, "q"));
    await writeFile(join(path, "q/large"), randomBytes(8 * mebi), { flush: true });
    await writeFile(join(path, "q/small"), "small", { flush: true });
    await cluster.cfsMust(["admin", "quota", "set", "/q", "--bytes", "1M", "--server", cluster.address]);
    for (const name of ["small", "large"]) await rm(join(path, "q", name));
    const partly = await cluster.cfs(["trash", "restore", join(path, "q")]);
    expect(partly.stdout, partly.stderr).toMatch(/not restored: 1 entry; the first is large: .*quota.*\/q/);
    expect([partly.code, await readFile(join(path, "q/small"), "utf8")]).toEqual([1, "small"]);
  }),
);
