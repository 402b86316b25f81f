/** The commands take paths as people type them. Needs root and /dev/fuse. */
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { Cluster, programArguments } from "@cfs/testkit";
import { describe, expect, test } from "vitest";
import { whySkipped } from "../settings.ts";

function cfsIn(cluster: Cluster, directory: string) {
  return async (...words: string[]): Promise<string> => {
    const { code, stdout, stderr } = await cluster.run("env", ["-C", directory, process.execPath, ...programArguments(words)]);
    expect(code, stderr).toBe(0);
    return stdout;
  };
}

describe.skipIf(whySkipped("paths of snapshots") !== null)("paths", () => {
  test("a relative path begins at the working directory", async () => {
    await using cluster = await Cluster.start({ drives: 1 });
    const { path: top } = await cluster.mount({ name: "mnt" });
    const [outside, inside] = [cfsIn(cluster, join(top, "..")), cfsIn(cluster, join(top, "data"))];
    await mkdir(join(top, "data/proj"), { recursive: true });
    await writeFile(join(top, "data/proj/file"), "text");
    await inside("clone", "proj", "proj2");
    expect(await inside("admin", "snapshot", "create", ".", "--name", "s")).toContain("snapshot s of /data;");
    await outside("admin", "snapshot", "restore", "s", "--to", "mnt/old/");
    expect(await readFile(join(top, "old/proj2/file"), "utf8")).toBe("text");
    expect(await outside("admin", "trash", "set", "mnt/data/", "--keep", "1d")).toContain("deleted in /data stays");
    expect(JSON.parse(await inside("info", "../old/proj/file", "--json"))).toMatchObject({ path: "/old/proj/file" });
  });
});
