/** Needs root and FUSE. Drives of a pool go missing, return, are replaced, added and drained. */
import { appendFileSync, readFileSync, rmSync } from "node:fs";
import { beforeEach, describe, expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { expectHealthy, expectWithout, filesIn, PoolBed } from "./pool-bed.ts";

// Without mounts there is nothing to test.
const reason = whySkipped("a pool");
beforeEach(({ skip }) => skip(reason !== null));
const patiently = { timeout: 60_000, interval: 5 };

test("the pool is degraded while an import has not finished, also after a restart", async () => {
  const bed = new PoolBed({ dataCount: 2, parityCount: 1 });
  bed.shell("mount -o remount,size=24M parity1");
  bed.put("d2/films/large", 40 << 20);
  expect(bed.cli("import").err).toContain("the parity drives are too small");
  await bed.mount();
  expect(await bed.status()).toMatchObject({ health: "degraded", problems: [expect.stringContaining("import of d2 has not finished")] });
  bed.shell("mount -o remount,size=128M parity1");
  await bed.run({ command: "import" });
  await expectHealthy(bed);
});

test("an import keeps everything that has the same name on two drives", async () => {
  const bed = await PoolBed.mounted({ lines: ["placement roundrobin"] });
  bed.shell("echo 0 > m/same; sync m; echo 1 > d2/same; mkdir -p d3/same/deep; echo 2 > d3/same/deep/file; echo 3 > d4/$'\\xff'");
  expect(await bed.run({ command: "import" })).toMatchObject({ files: 3, problems: 2, resolved: 2 });
  expect(bed.shell("cat m/same m/same.d2 m/same.d3/deep/file m/$'\\xff'; rm m/$'\\xff'")).toBe("0\n1\n2\n3");
  expect(await bed.run({ command: "import" })).toMatchObject({ files: 0, problems: 0 });
  await expectHealthy(bed);
});

test("with too many drives missing the pool is read-only, and complete when one returns", async () => {
  const bed = await PoolBed.mounted({ parityCount: 1, lines: ["placement roundrobin"] });
  const [first, , third] = ["a", "b", "c"].map((name) => bed.put(`m/${name}`, 5000));
  bed.unplug("d1", "d2");
  expect(await bed.status()).toMatchObject({
    health: "failed",
    problems: expect.arrayContaining([expect.stringContaining("/a, /b")]) as string[],
  });
  expect(() => readFileSync(bed.path("m/a"))).toThrow("EIO");
  expect(readFileSync(bed.path("m/c"))).toEqual(third);
  expect(() => rmSync(bed.path("m/c"))).toThrow();
  bed.plug("d2");
  await bed.run({ command: "rebuild", drive: "d2" });
  expect(readFileSync(bed.path("m/a"))).toEqual(first);
  bed.unplug("d2");
  for (const drive of ["d1", "d2"]) {
    bed.newDisk(drive);
    expect((await bed.run({ command: "rebuild", drive })).findings[0]).toMatchObject({ path: "/a", isResolved: false });
  }
  bed.shell("rm m/a m/b");
  await expectHealthy(bed);
});

test("a drive that is not rebuilt yet counts as missing, so no write makes its parity stale", async () => {
  const bed = await PoolBed.mounted({ parityCount: 1, lines: ["placement roundrobin"] });
  for (const name of "abc") bed.put(`m/${name}`, 5000);
  const files = filesIn(bed.mountpoint);
  bed.unplug("d2", "parity1");
  bed.newDisk("d2");
  expect(await bed.run({ command: "rebuild", drive: "d2" })).toMatchObject({ problems: 1 });
  expect(() => bed.put("m/a", 10)).toThrow("EROFS");
  bed.plug("parity1");
  await bed.run({ command: "rebuild", drive: "parity1" });
  await expectHealthy(bed, files);
});

test("drives are added, replaced and drained while a file is written", async () => {
  const bed = await PoolBed.mounted({ dataCount: 3, parityCount: 1 });
  bed.populate();
  let count = 0;
  using _appends = setInterval(() => appendFileSync(bed.path("m/log"), `${++count}\n`), 2);
  await bed.run({ command: "add", drive: "more", path: bed.newDisk("more") });
  for (const drive of ["parity2", "parity3"]) await bed.run({ command: "add", drive, path: `${bed.newDisk(drive)}/cfs.parity` });
  await bed.run({ command: "drain", drive: "parity3" });
  await bed.run({ command: "drain", drive: "d1" });
  await bed.run({ command: "replace", drive: "d2", path: bed.newDisk("small", 12) });
  await bed.run({ command: "replace", drive: "parity1", path: `${bed.newDisk("other")}/cfs.parity` });
  bed.unplug("d3");
  expect(bed.cli("rebuild", "d3", "--spread").out).toContain("d3 has left the pool");
  clearInterval(_appends);
  expect(bed.shell(`seq ${count} | cmp - m/log; find d1 parity3 -mindepth 1`)).toBe("");
  const files = filesIn(bed.mountpoint);
  await expectHealthy(bed, files);
  await expectWithout(bed, ["small", "more"], files);
});

describe.each(["rebuild", "rebuild --spread", "drain", "import"] as const)("%s", (words) => {
  const command = words === "rebuild --spread" ? "drain" : words;
  test("goes on after kill -9", async () => {
    const bed = await PoolBed.mounted({ dataCount: 2, parityCount: 1, lines: ["blocksize 8"] });
    bed.populate(command === "import" ? "d2" : "m");
    const files = filesIn(bed.path(command === "import" ? "d2" : "m"));
    if (command === "rebuild") bed.newDisk("d2");
    if (words === "rebuild --spread") bed.unplug("d2");
    let hasEnded = false;
    const job = Promise.allSettled([bed.run({ command, drive: "d2" })]).then(() => (hasEnded = true));
    await expect.poll(async () => hasEnded || ((await bed.status()).job?.doneBytes ?? 0) > 3 << 20, patiently).toBe(true);
    await bed.kill();
    await job;
    await bed.mount();
    if (command === "import") await bed.run({ command });
    await expect
      .poll(() => bed.status(), patiently)
      .toMatchObject({ health: "ok", job: null, drives: { length: command === "drain" ? 2 : 3 } });
    await expectHealthy(bed, files);
  });
});

test("a file moves away from a full drive, and a full pool can overwrite and delete", async () => {
  const bed = await PoolBed.mounted({ kind: "ext4", sizeMiB: 64, dataCount: 3, lines: ["placement lfs"] });
  bed.put("m/first", 20 << 20);
  bed.put("m/second", 1 << 20);
  expect(bed.driveOf("second")).toBe(bed.driveOf("first"));
  bed.shell("head -c 30M /dev/urandom >> m/second; sync m");
  expect(bed.driveOf("second")).not.toBe(bed.driveOf("first"));
  for (const size of ["3M", "140K", "40K"]) expect(() => bed.shell(`split -b ${size} /dev/urandom m/${size}-`)).toThrow("No space left");
  bed.shell("for drive in d? parity?; do cat /dev/zero > $drive/lost+found/rest || true; done");
  bed.shell("dd if=/dev/urandom of=m/first bs=1M count=9 conv=notrunc,fsync; rm m/3M-*; sync m; rm */lost+found/rest");
  await expect.poll(async () => (await bed.status()).drives[2]?.freeBytes, patiently).toBeGreaterThan(0);
  bed.put("m/again", 10 << 20);
  const files = filesIn(bed.mountpoint);
  await expectHealthy(bed, files);
  await expectWithout(bed, ["d1", "d2"], files);
});

test("placement pfrd prefers the drive with more space, and uses both", async () => {
  const bed = new PoolBed({ dataCount: 2, parityCount: 1, lines: ["placement pfrd"] });
  bed.shell("mount -o remount,size=32M d1");
  await bed.mount();
  bed.shell("touch m/file-{1..400}; sync m");
  // A fifth of the space gives 80 files, with a standard deviation of 8.
  const count = Number(bed.shell("ls d1/file-* | wc -l"));
  expect(count).toBeGreaterThan(25);
  expect(count).toBeLessThan(135);
});

test.each([
  ["mostfree", "d2 d2 d2"],
  ["lfs", "d1 d1 d1"],
  ["roundrobin", "d1 d2 d3"],
  ["epmfs", "d3 d3 d3"],
])("placement %s", async (placement, drives) => {
  const bed = new PoolBed({ dataCount: 3, parityCount: 1, lines: [`placement ${placement}`] });
  bed.shell("mount -o remount,size=40M d1; mount -o remount,size=80M d3; mkdir d3/films");
  await bed.mount();
  await bed.run({ command: "import" });
  for (const name of "abc") bed.put(`m/films/new/${name}`, 1000);
  expect(["a", "b", "c"].map((name) => bed.driveOf(`films/new/${name}`)).join(" ")).toBe(drives);
});

test("a file cannot grow past the limit of a drive, or move away from a reader with passthrough", async () => {
  const bed = new PoolBed({ dataCount: 2, parityCount: 1, sizeMiB: 64, lines: ["placement lfs", "passthrough on"] });
  bed.shell("umount d2; truncate -s 32M images/d2; mkfs.ext3 -q -b 1024 images/d2; mount -o loop images/d2 d2");
  await bed.mount();
  bed.put("m/film", 8 << 20);
  expect(() => bed.shell("truncate -s 20G m/film")).toThrow("File too large");
  expect(bed.driveOf("film")).toBe("d2");
  const append = "head -c 30M /dev/urandom >> m/film";
  if ((await bed.status()).hasPassthrough) expect(() => bed.shell(`exec 3< m/film; ${append}`)).toThrow("No space left");
  bed.shell(`truncate -s 8M m/film; ${append}; sync m`);
  expect(bed.driveOf("film")).toBe("d1");
  await expectHealthy(bed);
});
