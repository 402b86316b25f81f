/** Needs root and FUSE. Mistakes of an operator must not cost the only copy of a file. */
import { beforeEach, expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { expectHealthy, PoolBed } from "./pool-bed.ts";

// Without mounts there is nothing to test.
const reason = whySkipped("a pool");
beforeEach(({ skip }) => skip(reason !== null));
const small = { dataCount: 2, parityCount: 1, sizeMiB: 16, lines: ["placement roundrobin", "blocksize 4"] };

test("an import adopts new hard links to files of the pool", async () => {
  const bed = await PoolBed.mounted(small);
  bed.shell("mkdir d1/monday; echo kept > d1/monday/a");
  await bed.run({ command: "import" });
  bed.shell("ls -l m/monday; cp -al d1/monday d1/tuesday");
  await bed.run({ command: "import" });
  await bed.kill();
  await bed.mount();
  expect(bed.shell("rm -r m/monday; cat m/tuesday/a")).toBe("kept");
  await expectHealthy(bed);
});

test("a drain and a replace keep and name what only the old disk has", async () => {
  const bed = await PoolBed.mounted(small);
  bed.shell("echo old > m/a; sync m; echo more >> d1/a; echo 1 > d1/one; echo 2 > d2/two");
  const drained = await bed.run({ command: "drain", drive: "d1" });
  expect(bed.shell("cat d1/.cfs-pool/changed-*")).toBe("old\nmore");
  expect(drained.findings[0]).toMatchObject({ path: bed.path("d1/one"), isResolved: false });
  const replaced = await bed.run({ command: "replace", drive: "d2", path: bed.newDisk("new") });
  expect(replaced.findings).toMatchObject([{ path: bed.path("d2/two"), isResolved: false }]);
});

test("a repair overwrites an edit only when it has a copy", async () => {
  const bed = await PoolBed.mounted({ ...small, parityCount: 2 });
  bed.shell("echo old > m/a; echo old > m/b; sync m; echo one > d1/a; touch -d 2001-01-01 d1/a; echo two > d2/b; touch -r m/b d2/b");
  bed.shell("cat /dev/zero > d1/rest || true");
  await bed.run({ command: "scrub", repair: true });
  expect(bed.shell("cat d1/a d2/b d2/.cfs-pool/changed-*; rm d1/rest")).toBe("one\nold\ntwo");
  await bed.run({ command: "scrub", repair: true });
  expect(bed.shell("cat d1/a d1/.cfs-pool/changed-*")).toBe("old\none");
});

test("a reset needs --force while drives are missing, and keeps what is not its own", async () => {
  const bed = new PoolBed(small);
  await bed.run({ command: "import" });
  bed.unplug("d1", "parity1");
  expect(bed.cli("import", "--reset").err).toContain("missing: d1, parity1");
  bed.shell("echo 1 > d2/.cfs-pool/changed-1; echo 2 > letter; echo content letter >> pool.conf");
  expect(bed.cli("import", "--reset", "--force").code).toBe(0);
  expect(bed.shell("cat d2/.cfs-pool/changed-1 letter.unknown")).toBe("1\n2");
});

test("an old parity drive that ran alone does not take the pool back", async () => {
  const bed = await PoolBed.mounted(small);
  bed.unplug("parity1");
  bed.shell("echo new > m/a; sync m");
  await bed.kill();
  bed.unplug("d1", "d2");
  bed.plug("parity1");
  for (let count = 0; count < 3; count++) await bed.run({ command: "scrub", repair: false });
  for (const name of bed.data) bed.plug(name);
  await expect(bed.mount()).rejects.toThrow("without each other");
  bed.unplug("parity1");
  await bed.mount();
  bed.plug("parity1");
  await bed.run({ command: "rebuild", drive: "parity1" });
  await bed.kill();
  await bed.mount();
  expect(bed.shell("cat m/a")).toBe("new");
  await expectHealthy(bed);
});

test("an import and a drain name the files that they cannot reach", async () => {
  const bed = await PoolBed.mounted(small);
  const deep = (top: string): string => `(mkdir ${top}; cd ${top}; for n in {1..21}; do mkdir ${"d".repeat(200)}; cd d*; done; echo 1 > f)`;
  bed.shell(`${deep("m/own")}; sync m; ${deep("d1/foreign")}`);
  for (const request of [{ command: "import" }, { command: "drain", drive: "d1" }] as const) {
    const { findings } = await bed.run(request);
    expect(findings.map(({ path, problem }) => `${path.slice(0, 9)} ${problem}`)).toEqual([
      "/foreign/ it is not in the pool, and cannot be examined (ENAMETOOLONG)",
    ]);
  }
});

test("a drive grants nothing by an ACL that the pool does not have", async () => {
  const bed = new PoolBed({ ...small, dataCount: 1 });
  // XFS shows each ACL under this second name, and a write to that name sets the ACL.
  bed.shell("touch d1/imported; setfattr -n trusted.SGI_ACL_FILE -v old d1/imported");
  await bed.mount();
  await bed.run({ command: "import" });
  bed.shell("touch m/copied; setfattr -n trusted.SGI_ACL_FILE -v old m/copied");
  bed.shell("mkdir m/shared m/private; setfacl -d -m u:1234:rwx m/shared; mv m/private m/shared; sync m");
  expect(bed.shell("getfattr -m - m/imported d1/copied")).toBe("");
  await bed.run({ command: "replace", drive: "d1", path: bed.newDisk("new") });
  expect(bed.shell("getfattr -m - new/shared/private")).toBe("");
});
