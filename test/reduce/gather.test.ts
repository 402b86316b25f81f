/** Needs root and FUSE. `reduce gather` changes only inode numbers, and loses no write. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { open, readFile, stat } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { join } from "node:path";
import { connectGateway, gatherPath } from "@cfs/client";
import { CfsError, silentLogger } from "@cfs/core";
import type { Name } from "@cfs/core";
import { programArguments, run, whyNoMounts } from "@cfs/testkit";
import type { Gathered } from "@cfs/vfs";
import { expect, test, vi } from "vitest";
import { patiently, withTierBed } from "../tier/tier-bed.ts";
import type { TierBed } from "../tier/tier-bed.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

async function sh(bed: TierBed, script: string): Promise<string> {
  const { code, stdout, stderr } = await run("sh", ["-ec", `cd "$1"; ${script}`, "sh", bed.mnt], { timeoutMs: 120_000 });
  expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
  return stdout;
}

async function gather(bed: TierBed, flag: string): Promise<Gathered> {
  const { code, stdout, stderr } = await bed.cfs("admin", "reduce", "gather", "/b", flag, "--json");
  expect(stdout + stderr).toContain("fileCount");
  const result = JSON.parse(stdout) as Gathered;
  expect(code).toBe(Math.min(result.problemCount, 1));
  return result;
}

/** Runs the script in `b/old`, which lies in another shard than `b`, and turns dedupe on. */
async function fill(bed: TierBed, script: string): Promise<void> {
  const find = "for n in $(seq 99); do mkdir $n; [ $((($(stat -c %i $n) - $(stat -c %i b)) % 16)) = 0 ] || break; done";
  await sh(bed, `mkdir b; ${find}; mv $n b/old; cd b/old; ${script}`);
  await bed.must("admin", "reduce", "set", "/b", "--dedupe", "on");
}

const listing = `find b -type d -printf '%p %i %T@\\n' -o -printf '%p %n %s %b %m %U %G %T@\\n' | sort
  find b -type f | sort | xargs sha1sum; getfattr -d -m - b/old/rich b/old/link; lsattr b/old/rich`;

test.skipIf(why !== null)("files stay what they are, also through a kill, and those that must stay are named", { timeout: 400_000 }, () =>
  withTierBed({ drives: 1, shards: 16 }, async (bed) => {
    await bed.must("admin", "trash", "set", "/", "--keep", "1d");
    await fill(
      bed,
      `seq 9 > rich; rm rich; for f in rich link open sealed outside; do seq 9000 > $f; done
      ln link ../link; ln outside ../../outside; chattr +i sealed; fallocate -l 1M reserved
      mkdir ../kept; seq 9 > f; mv f ../kept
      seq 300000 | dd of=rich bs=1M seek=3 conv=notrunc status=none; truncate -s 9M rich
      chown 7:8 rich; chmod 4750 rich; setfacl -m u:9:r rich; setfattr -n user.a -v b rich; chattr +d rich
      setfacl -d -m u:5:r .; touch -d @1000 . rich`,
    );
    await bed.must("admin", "retention", "set", "/b/kept", "--for", "1d");
    let before = await sh(bed, listing);
    expect((await bed.cfs("admin", "reduce", "gather", "/b")).stderr).toContain("--yes");
    {
      await using _held = await open(join(bed.mnt, "b/old/open"));
      expect(await gather(bed, "--dry-run")).toMatchObject({ fileCount: 3, problemCount: 4 });
      const { fileCount, problems } = await gather(bed, "--yes");
      expect([fileCount, ...problems.map(({ path }) => path).sort()]).toEqual([
        2,
        "kept/f",
        "old/open",
        "old/outside",
        "old/reserved",
        "old/sealed",
      ]);
    }
    expect(await sh(bed, listing)).toBe(before);
    expect(JSON.parse(await bed.must("admin", "trash", "show", "--json"))).toMatchObject({ entryCount: 1 });

    await bed.must("admin", "reduce", "set", "/b", "--dedupe", "off");
    await sh(
      bed,
      "rm outside b/kept/f; cd b/old; chattr -i sealed; rm reserved; for n in $(seq 70); do seq $n 2000 > $n; ln $n ../$n; done",
    );
    await bed.must("admin", "reduce", "set", "/b", "--dedupe", "on");
    before = await sh(bed, listing);
    const changedMs = async (): Promise<number> => (await stat(join(bed.mnt, "b/old"))).ctimeMs;
    const oldMs = await changedMs();
    const words = programArguments(["admin", "reduce", "gather", "/b", "--yes", "--server", bed.first.address]);
    using child = spawn(process.execPath, words, { env: bed.cluster.environment, stdio: "ignore" });
    const ended = once(child, "exit");
    await expect.poll(changedMs, { ...patiently, interval: 10 }).not.toBe(oldMs);
    child.kill("SIGKILL");
    await ended;
    expect((await gather(bed, "--yes")).problems).toEqual([]);
    expect(await sh(bed, listing)).toBe(before);
    const status = async (): Promise<unknown> => JSON.parse(await bed.must("admin", "reduce", "status", "/b", "--json"));
    await expect.poll(status, patiently).toMatchObject({ strayBytes: 0 });
    await bed.fsck();
  }),
);

test.skipIf(why !== null)("a write during the copy and an open after the check win, and split links join again", { timeout: 400_000 }, () =>
  withTierBed({ drives: 1, shards: 16 }, async (bed) => {
    await fill(bed, "seq 9000 > f; ln f g; touch -d @1000 f");
    expect((await gather(bed, "--dry-run")).fileCount).toBe(1);
    const server = { host: "127.0.0.1", port: Number(bed.first.address.split(":")[1]) };
    const connected = await connectGateway(silentLogger, { server, home: bed.cluster.base, name: "test" });
    const [{ remote }, { liveTree, swaps }, path] = [connected, connected.vfs, join(bed.mnt, "b/old/f")];
    const request = { path: ["b" as Name], spared: new Map<string, string>(), isDryRun: false, onBytes: () => undefined };
    const problem = async (): Promise<unknown> => (await gatherPath(connected, request, new AbortController().signal)).problems[0]?.message;
    const [write, fetchPlace, swap] = [liveTree.write.bind(liveTree), remote.fetchPlace.bind(remote), swaps.swap.bind(swaps)];
    let late: FileHandle | undefined;
    try {
      vi.spyOn(liveTree, "write").mockImplementationOnce(async (...args) => {
        await sh(bed, "printf X 1<> b/old/f; touch -d @1000 b/old/f");
        await write(...args);
      });
      expect(await problem()).toContain("meanwhile");

      const tenureOf = vi.spyOn(liveTree, "tenureOf");
      vi.spyOn(remote, "fetchPlace").mockImplementation(async (...args) => {
        const found = await fetchPlace(...args);
        if (tenureOf.mock.calls.length > 0) late ??= await open(path, "r+");
        return found;
      });
      expect(await problem()).toContain("has it open");
      await late?.write("Y", 1);
      await late?.close();

      vi.spyOn(swaps, "swap").mockImplementationOnce(swap).mockRejectedValueOnce(new CfsError("BUSY", "stopped"));
      await expect.poll(problem, patiently).toContain("stopped");
      expect((await stat(path)).nlink).toBe(1);
      expect(await problem()).toBeUndefined();
      expect([(await stat(path)).nlink, (await readFile(path, "utf8")).slice(0, 3)]).toEqual([2, "XY2"]);
    } finally {
      await late?.close();
      await connected.close();
    }
  }),
);
