/** People think in paths: relative ones, and those of deleted directories. Needs root and FUSE. */
import { chmod, mkdir, readFile, writeFile } from "node:fs/promises";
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

  test("a deleted directory keeps its snapshots and its trash, and a new one opens nothing that was closed", async () => {
    await using cluster = await Cluster.start({ drives: 1, shards: 3 });
    await chmod(cluster.base, 0o755);
    const { path: top } = await cluster.mount({ flags: ["--allow-other"] });
    const cfs = cfsIn(cluster, top);
    const sh = async (script: string, uid = 0): Promise<string> => {
      const user = [`--reuid=${uid}`, `--regid=${uid}`, "--clear-groups"];
      const { stdout, stderr } = await cluster.run("setpriv", [...user, "env", "-C", top, "LC_ALL=C", "sh", "-ec", script]);
      return stdout + stderr;
    };
    const snapshot = (...words: string[]) => cfs("admin", "snapshot", ...words, "--server", cluster.address);
    const diff = async () => (await snapshot("diff", "s")).split("\n").filter(Boolean).sort();
    await sh(`mkdir -p up/data/closed/in up/data/sub up/beside; chmod 777 up; cd up/data; chmod 700 closed; echo secret >closed/in/file
      head -c 4M /dev/urandom >sub/large; echo small >small; ln -s small link; sync -f .`);
    await snapshot("create", "/up/data", "--name", "s");
    await cfs("admin", "trash", "set", "up/data", "--keep", "1d");
    expect(await sh("ls .snapshots")).toContain("No such file");

    // Nothing stands there: the directories above show the way, and nothing beside it.
    expect(await sh("rm -r up/data; ls .snapshots/s .snapshots/s/up; cat up/.snapshots/s/data/small")).toBe(
      ".snapshots/s:\nup\n\n.snapshots/s/up:\ndata\nsmall\n",
    );
    expect(await sh("ls up/.snapshots/s/beside")).toContain("No such file");
    await cfs("clone", "up/.snapshots/s/data/small", "copy");

    expect(await sh("mkdir -p up/data/closed/in; cat up/data/.snapshots/s/small", 4711)).toBe("small\n");
    expect(await sh("cat up/data/closed/.snapshots/s/in/file", 4711)).toContain("Permission denied");
    expect(await sh("cat up/data/closed/in/.snapshots/s/file", 4711)).toContain("No such file");

    await sh("rm -r up/data");
    await snapshot("restore", "s", "--yes");
    expect(await sh("cd up/data; cmp sub/large sub/.snapshots/s/large; cat closed/in/.snapshots/s/file")).toBe("secret\n");
    expect(await diff()).toEqual([]);
    await cfs("clone", "up/data/.snapshots/s/sub", "sub");
    await sh("cd up/data; echo more >>small; cp -p --reflink=never sub/large new; mv new sub/large");
    expect(await diff()).toEqual(["modified  small", "replaced  sub/large"]);
    expect(await snapshot("restore", "s", "--yes")).toContain("whatever its content");

    const deleteOne = async (): Promise<string> =>
      (await sh("echo >up/data/late; rm up/data/late")) + (await cfs("trash", "list", "up/data/late"));
    await expect.poll(deleteOne, { interval: 500 }).toContain("kept until");
    expect(await cfs("trash", "list", "sub")).toContain("no trash is set");
  });
});
