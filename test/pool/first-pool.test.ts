/** Needs root and FUSE. A pool from its first command to the loss of drives, and back to health. */
import { readdirSync, rmSync } from "node:fs";
import { whyNoFuseSyncs } from "@cfs/native";
import { beforeEach, expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { expectHealthy, expectWithout, filesIn, PoolBed } from "./pool-bed.ts";

// Without mounts there is nothing to test.
const reason = whySkipped("a pool");
beforeEach(({ skip }) => skip(reason !== null));
const patiently = { timeout: 60_000, interval: 5 };

test("old disks become a pool in three commands, and one of them can be removed", async () => {
  const bed = new PoolBed({ dataCount: 3, parityCount: 1 });
  rmSync(bed.configPath);
  bed.populate("d1");
  bed.put("d2/dir0/other", 700_000);
  bed.shell(`python3 -c 'import os; os.setxattr("d1/sparse", "trusted.a", b"kept")'`);
  const files = filesIn(bed.path("d1"), bed.path("d2"));
  expect(bed.cli("create", "--data", ...bed.data.map((name) => bed.path(name)), "--parity", bed.path("parity1")).out).toContain(
    "cfs pool import",
  );
  expect(bed.cli("import").out).toMatch(/^imported 44 files .* no problems/);
  expect(bed.cli("mount", bed.mountpoint).out).toContain("any one drive may fail");
  expect(bed.shell("findmnt -no VFS-OPTIONS m")).toContain("nosuid,nodev");
  const type = whyNoFuseSyncs() === "" ? "fuseblk" : "fuse";
  expect(bed.shell("sync -f m; findmnt -rno FSTYPE,SOURCE m")).toBe(`${type}.cfs-pool ${bed.configPath}`);
  bed.unplug("d1");
  expect(filesIn(bed.mountpoint)).toEqual(files);
  expect(bed.cli("status")).toMatchObject({ code: 3, out: expect.stringContaining("cfs pool rebuild d1") as string });
  expect(readdirSync(bed.path("d1"))).toEqual([]);
  expect(bed.cli("replace", "d1", bed.newDisk("new")).code).toBe(0);
  await expectHealthy(bed, files);
  expect(bed.shell(`python3 -c 'import os; print(os.getxattr("new/dir1/link", "trusted.a"))'`)).toBe("b'kept'");
  expect(bed.cli("umount")).toEqual({ code: 0, out: "", err: "" });
  bed.shell("umount new d2 d3 parity1");
  expect(bed.cli("mount", bed.mountpoint).code).toBe(bed.shell("stat -c %d / . | uniq | wc -l") === "1" ? 1 : 0);
});

test("a killed pool has the files that were moved into it", async () => {
  const bed = await PoolBed.mounted();
  bed.populate("inbox");
  const files = filesIn(bed.path("inbox"));
  bed.shell(`mv inbox m/part; mv m/part m/inbox; kill -STOP ${bed.pid}`);
  await bed.kill();
  await bed.mount();
  expect(filesIn(bed.path("m/inbox"))).toEqual(files);
  await expect.poll(() => bed.status(), patiently).toMatchObject({ health: "ok", job: null });
  await expectHealthy(bed);
});

test("other users reach files only through the mount", async () => {
  const bed = new PoolBed({ dataCount: 1, parityCount: 1 });
  bed.shell("chown nobody d1");
  await bed.mount();
  bed.shell("echo text >m/file; sync m/file; chown root m");
  const asNobody = (path: string): string => bed.shell(`setpriv --reuid nobody --clear-groups --regid 65534 cat ${path} 2>&1 || true`);
  expect(asNobody("m/file")).toBe("text");
  bed.shell("chmod 700 m");
  for (const path of ["m/file", "d1/file"]) expect(asNobody(path)).toContain("Permission denied");
});

test("files of missing drives can be changed, and the drives catch up when they return", async () => {
  const bed = await PoolBed.mounted();
  bed.populate();
  await bed.unmount();
  bed.shell("sed -i 's/^data d2/#&/' pool.conf");
  bed.unplug("parity1");
  await bed.mount();
  expect((await bed.status()).problems.join()).toMatch(/d2 is missing: it is not in the configuration.*parity1 is missing/);
  bed.shell('for file in m/dir0/sub/*; do echo more >> "$file"; done; rm -r m/dir1; mv m/dir2 m/moved; chmod 600 m/moved/sub/*');
  const files = filesIn(bed.mountpoint);
  await bed.kill("SIGTERM");
  bed.shell("sed -i 's/^#//' pool.conf");
  bed.plug("parity1");
  await bed.mount();
  await expect.poll(() => bed.status(), patiently).toMatchObject({ health: "ok", job: null });
  await expectHealthy(bed, files);
  await expectWithout(bed, ["d2", "d3"], files);
});
