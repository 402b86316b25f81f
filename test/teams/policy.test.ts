/** Needs root and FUSE. `cfs policy`, and both forms of a path, with a server and a mount. */
import { mkdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { whyNoMounts, withNodes } from "@cfs/testkit";
import { expect, test } from "vitest";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

test.skipIf(why !== null)("settings take effect, and come back from their export", { timeout: 300_000 }, () =>
  withNodes({ nodes: 1, drives: 1, serverFlags: ["--shards", "4"] }, async (cluster) => {
    const { path: mnt } = await cluster.mount();
    const server = ["--server", cluster.nodes[0]?.address ?? ""];
    const cfs = async (...words: string[]): Promise<string> => (await cluster.cfsMust([...words, ...server])).stdout;
    const file = join(cluster.base, "policies.yaml");
    const apply = (text: string, ...flags: string[]): Promise<string> =>
      writeFile(file, text).then(() => cfs("policy", "apply", file, ...flags));
    const odd = 'é: "#\n\\xff';
    for (const name of ["a", "a/src", "kv", "records", odd, "moved"]) await mkdir(join(mnt, name));

    await cfs("policy", "set", join(mnt, "a"), "trash=7d", "quota.bytes=1M", "dedupe=on");
    await writeFile(join(mnt, "a/src/f"), "kept");
    expect(await cfs("policy", "show", "/a/src/f")).toMatch(/quota.bytes +1M +\/a\n[^]*trash +7d +\/a\n/);
    await expect(cfs("policy", "show", join(mnt, "a/.snapshots"))).rejects.toThrow("name the directory itself");
    await rm(join(mnt, "a/src/f"));
    await cfs("trash", "restore", "/a/src/f");
    await cfs("clone", "/a/src/f", "/a/copy");
    expect(await readFile(join(mnt, "a/copy"), "utf8")).toBe("kept");
    await expect(cfs("trash", "empty", "/")).rejects.toThrow("add --yes");
    expect(await cfs("quota", "/a")).toContain("1.00 MiB");
    await expect(writeFile(join(mnt, "a/large"), Buffer.alloc(4 << 20), { flush: true })).rejects.toMatchObject({ errno: -122 });

    await cfs("admin", "cache", "set", "/kv", "--ttl", "90m");
    await cfs("admin", "snapshot", "schedule", "/moved", "--every", "1d", "--keep", "3");
    await rename(join(mnt, "moved"), Buffer.from(`${mnt}/\xff`, "latin1"));
    await cfs("policy", "set", join(mnt, odd), "trash=1h");
    const exported = await cfs("policy", "export");
    expect(exported).toContain("/kv:\n  cache.ttl: 90m\n");
    expect(await apply(exported, "--prune")).toBe("nothing to change\n");
    expect(await apply("/kv: {}")).toContain("/kv also has cache.ttl");
    await apply("{}", "--prune");
    await expect(apply("/kv: { trash: 1d }\n/a: { cache.ttl: 1s }")).rejects.toThrow("/a is not empty");
    expect(JSON.parse(await apply(exported, "--dry-run", "--json"))).toMatchObject({ steps: { length: 6 }, isDryRun: true });
    expect(JSON.parse(await cfs("policy", "list", "--json"))).toEqual({ directories: [] });
    await apply(`${exported}/records: { retention: 7y }`);
    await expect(apply(exported, "--prune")).rejects.toThrow("/records has retention=7y");
    await cfs("policy", "unset", "/records", "retention");
    expect(await cfs("policy", "export")).toBe(exported);
    await expect.poll(() => cfs("admin", "events"), { timeout: 60_000 }).toContain("set the policy of /records: retention=7y");

    expect(await cfs("policy", "set", "/\\xff", "snapshots.keep=2")).toContain("(was 3): older scheduled snapshots will be deleted");
    await expect(apply(`${mnt}/a: { trash: 1d }`)).rejects.toThrow("leave out the mount point");
    await writeFile(file, "/é: { trash: 1d }", "latin1");
    await expect(cfs("policy", "apply", file)).rejects.toThrow("save the file as UTF-8");

    const setAge = async (): Promise<string> => (await cluster.cfsMust(["policy", "set", "/a/src", "compress.after=1h", ...server])).stderr;
    expect(await setAge()).toContain("also set compress=zstd");
    await cfs("policy", "set", "/a", "compress=zstd");
    expect(await setAge()).not.toContain("zstd");

    await rename(join(mnt, "a"), join(mnt, "b"));
    await mkdir(join(mnt, "a"));
    await expect(cfs("admin", "trash", "off", "/a")).rejects.toThrow("moved from /a to /b");
    await expect(cfs("admin", "quota", "remove", "--path", "/a")).rejects.toThrow("moved from /a to /b");
    await cfs("policy", "set", "/a", "trash=1h");
    await cfs("admin", "trash", "off", "/a");
    expect(await cfs("policy", "list", "/b")).toMatch(/quota.bytes=1M.*trash=7d/);
    await rm(join(mnt, "a"), { recursive: true });
    await cfs("admin", "trash", "off", "/a");
    expect(await cfs("policy", "list", "/b")).not.toContain("trash");

    await cfs("policy", "set", "/records", "trash=1h");
    await rm(join(mnt, "records"), { recursive: true });
    expect(await cfs("policy", "list", "/records/")).toMatch(/settings\n\/records \(deleted\) +trash=1h\n$/);
    await expect(cfs("policy", "list", "/record")).rejects.toThrow("has no /record");

    await withNodes({ nodes: 1, drives: 1 }, async ({ nodes }) => {
      const words = ["policy", "set", join(mnt, "b"), "trash=1d", "--server", nodes[0]?.address ?? ""];
      await expect(cluster.cfsMust(words)).rejects.toThrow("another cluster");
    });
  }),
);
