/** Needs root and FUSE. The POSIX cases and the random comparisons of the project, on a pool. */
import { readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { buildC, judge, listCases, runCases } from "@cfs/testkit/posix";
import { describe, expect, test } from "vitest";
import { isLong, whySkipped } from "../settings.ts";
import { expectHealthy, expectWithout, filesIn, PoolBed } from "./pool-bed.ts";

const source = (name: string): string => fileURLToPath(new URL(`../${name}`, import.meta.url));

// Without mounts there is nothing to test.
describe.skipIf(whySkipped("a pool") !== null)("a pool", { timeout: 600_000 }, () => {
  test("passes the POSIX cases that a cluster passes", async () => {
    const program = buildC({
      name: "posix-cases",
      sources: readdirSync(source("posix/cases"))
        .sort()
        .map((name) => source(`posix/cases/${name}`)),
    });
    const bed = await PoolBed.mounted({ kind: "ext4", sizeMiB: 1024 });
    const results = await runCases(program, bed.mountpoint);
    const verdicts = listCases(program).map((name) => ({ name, ...judge(results.get(name), "cfs", name) }));
    expect(verdicts.filter(({ type }) => type === "fail")).toEqual([]);
    await expectHealthy(bed);
  });

  test("answers random operations as ext4 does, and its parity follows", async () => {
    const build = (name: string, ...files: string[]): string =>
      buildC({ name, sources: [...files, `${name}.c`].map((file) => source(`differential/src/${file}`)) });
    const [differential, exerciser] = [
      build("differential", "story.h", "tree.h", "story.c", "tree.c"),
      build("exerciser", "story.h", "story.c"),
    ];
    const bed = await PoolBed.mounted({ kind: "ext4", sizeMiB: 512, lines: ["blocksize 16", "placement pfrd"] });
    bed.newDisk("reference");
    for (let seed = 1; seed <= (isLong ? 12 : 1); seed++) {
      expect(bed.shell(`mkdir {reference,m}/${seed}; ${differential} $PWD/{reference,m}/${seed} ${seed} 3000`)).toContain("equal after");
      expect(bed.shell(`${exerciser} $PWD/m/file-${seed} ${seed} 1500`)).toContain("right after");
    }
    bed.shell("find m ! -type l -perm /6000 -exec chmod ug-s {} +");
    const files = filesIn(bed.mountpoint);
    await expectHealthy(bed, files);
    await expectWithout(bed, ["d1", "d3"], files);
  });

  test("verifies the reads of large files by default", async () => {
    const bed = await PoolBed.mounted();
    bed.shell("head -c 8M /dev/urandom > large; cp large m/; sync m");
    // As a fault of the disk, this leaves the time of the file alone.
    const file = `${bed.driveOf("large")}/large`;
    bed.shell(`touch -r ${file} time; echo damage | dd of=${file} seek=5000 conv=notrunc status=none; touch -r time ${file}`);
    expect(bed.shell("dd if=m/large iflag=direct bs=1M status=none | cmp - large && echo same")).toContain("same");
  });

  test("lets the kernel read large files, and still sees every write to them", async ({ skip }) => {
    const bed = await PoolBed.mounted({ lines: ["passthrough on"] });
    // Passthrough came with Linux 6.9.
    if (!(await bed.status()).hasPassthrough) skip("this kernel has no FUSE passthrough");
    bed.put("m/large", 8 << 20);
    bed.shell(`python3 ${source("pool/src/passthrough.py")} m/large ${bed.pid}`);
    const files = filesIn(bed.mountpoint);
    await expectHealthy(bed, files);
    await expectWithout(bed, [bed.driveOf("large")], files);
  });
});
