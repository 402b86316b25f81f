/** Needs root and FUSE. Flipped bits, and content files that are wrong, swapped or old. */
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { beforeEach, expect, test } from "vitest";
import { listing } from "../cli/cfs-process.ts";
import { whySkipped } from "../settings.ts";
import { expectHealthy, expectWithout, filesIn, flipBit, PoolBed } from "./pool-bed.ts";

// Without mounts there is nothing to test.
const reason = whySkipped("a pool");
beforeEach(({ skip }) => skip(reason !== null));
const patiently = { timeout: 60_000 };

test("a scrub names the side that is wrong, and repairs it", async () => {
  const bed = await PoolBed.mounted({ lines: ["placement roundrobin"] });
  const [first] = ["a", "b", "c", "d"].map((name) => bed.put(`m/${name}`, 1 << 20));
  const files = filesIn(...bed.data.map((name) => bed.path(name)));
  flipBit(bed.path("d1/a"), 300_000);
  bed.shell("truncate -s 900000 d2/b; rm d3/c");
  for (let slot = 0; slot < 16; slot++) flipBit(bed.path("parity1/cfs.parity"), 5000 + (slot << 18));
  expect(readFileSync(bed.path("m/a")).equals(first as Buffer)).toBe(true);
  expect((await bed.status()).problems.join()).toContain("damaged on their drives: /a");
  const { code, out } = bed.cli("scrub");
  expect(code).toBe(3);
  for (const line of [
    "/a (d1): 1 block is damaged",
    "/b (d2): it has a wrong size",
    "/c (d3): its name is missing",
    "(parity1): 4 blocks are",
  ])
    expect(out).toContain(line);
  flipBit(bed.path("d1/cfs.content"), 200);
  expect(await text(connect(bed.path("d1/cfs.content.ctrl")).end("scrub repair\n"))).toMatch(
    /^progress .*ok \/a .*done 4 4 fixed=4 errors=0\n$/s,
  );
  await expectHealthy(bed, files);
  expect(bed.shell("stat -c %s d2/.cfs-pool/changed-*")).toBe("900000");

  flipBit(bed.path("d4/d"), 1);
  flipBit(bed.path("parity2/cfs.parity"), 20);
  process.kill(bed.pid, "SIGUSR1");
  await expect.poll(() => bed.status(), patiently).toMatchObject({ job: null, drives: { 3: { state: "damaged" } } });
  process.kill(bed.pid, "SIGUSR2");
  await expect.poll(() => bed.status(), patiently).toMatchObject({ job: null, health: "ok" });
  await expectWithout(bed, ["d1", "d4"], files);
});

test("repairs of a file that cannot be recovered keep one copy of it", async () => {
  const bed = await PoolBed.mounted({ lines: ["placement roundrobin"] });
  for (const name of "abc") bed.put(`m/${name}`, 1 << 18);
  for (const path of ["d1/a", "d2/b", "d3/c"]) flipBit(bed.path(path), 5);
  for (let round = 0; round < 2; round++) expect(bed.cli("scrub", "--repair").out).toContain("cannot be recovered");
  expect(bed.shell("ls d1/.cfs-pool/changed-* | wc -l")).toBe("1");
});

test("a rebuild uses the files of a drive that lost only its own directory", async () => {
  const bed = await PoolBed.mounted();
  bed.populate();
  bed.shell("rm m/symlink m/fifo; sync m; rm -r d2/.cfs-pool");
  await bed.run({ command: "rebuild", drive: "d2" });
  await expectHealthy(bed);
});

test("damage that nobody has noticed does not spread into new parity", async () => {
  const bed = await PoolBed.mounted({ lines: ["placement roundrobin"] });
  for (const name of "abcd") bed.put(`m/${name}`, 100_000);
  flipBit(bed.path("d1/a"), 5);
  flipBit(bed.path("d2/b"), 6);
  bed.shell("rm m/a; echo new | dd of=m/b bs=1 seek=999 conv=notrunc,fsync");
  const files = filesIn(bed.mountpoint);
  await expectWithout(bed, ["d2", "d3"], files);
});

test("a pool starts from its newest content file, and refuses old and foreign ones", async () => {
  const bed = await PoolBed.mounted();
  bed.put("m/early", 300_000);
  bed.shell("cp d1/cfs.content old");
  bed.populate();
  const files = filesIn(bed.mountpoint);
  await bed.kill();
  expect((await bed.status()).problems.join()).toContain("not stopped cleanly");
  bed.shell("cp d1/cfs.content parity2/cfs.parity.content; cp old d1/cfs.content; head -c 999 /dev/urandom > parity1/cfs.parity.content");
  await bed.mount();
  await expectHealthy(bed, files);
  await bed.unmount();
  const expectRefusal = async (script: string, message: string): Promise<void> => {
    bed.shell(script);
    const drives = [...bed.data, ...bed.parity].map((name) => bed.path(name));
    const before = listing(drives);
    await expect(bed.mount()).rejects.toThrow(message);
    expect(listing(drives)).toEqual(before);
  };
  await expectRefusal("cp pool.conf good; sed -i 's/d2$/X/; s/d3$/d2/; s/X/d3/' pool.conf", "is the drive d3, and not d2");
  await expectRefusal("sed 's/^parity 1/2-parity/; s/^parity 2/parity/' good > pool.conf", "is the drive parity2, and not parity1");
  for (const name of ["x", "y"]) bed.newDisk(name);
  bed.shell("printf 'data x x\\nparity y/p\\ncontent foreign' > pool.conf");
  await bed.run({ command: "import" });
  await expectRefusal("cp good pool.conf; cp foreign d1/cfs.content", `another pool owns ${bed.path("d1/cfs.content")}`);
  await expectRefusal("tee */*.content < old > /dev/null", "no content file is as new as");
  await expectRefusal("rm */*.content", "no content file is as new as");
  expect(bed.cli("import", "--reset").code).toBe(0);
  await bed.mount();
  await expectWithout(bed, ["d1", "d2"], files);
});
