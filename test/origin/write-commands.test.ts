/** Needs root, FUSE and Chromium. What people see of write-back: flush, conflicts, and removal. */
import { readdir, readFile, rename, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { OriginConflictsReply } from "@cfs/api";
import { MockBucket } from "@cfs/object-store/testing";
import { whyNoMounts } from "@cfs/testkit";
import { expect, onTestFinished, test, vi } from "vitest";
import { buildDashboard } from "../../scripts/package/dashboard.ts";
import { Follower } from "../advice/follower.ts";
import { Operator } from "../cluster/operator.ts";
import { expectText, openBrowser, openTab } from "../insight/browser.ts";
import { OriginBed } from "./origin-bed.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

async function loseAndWin(bed: OriginBed, operator: Operator): Promise<void> {
  const { bucket } = bed;
  await writeFile(bed.at("own"), "own");
  expect(await operator.must("admin origin flush /data")).toBe("1 change with 3 B had waited; s3://bucket/set has all of /data\n");
  bucket.faultOf = ({ kind }) => (kind === "other" ? "fail" : null);
  for (const name of ["changed", "new"]) await writeFile(bed.at(name), `our ${name}`, { flush: true });
  await rm(bed.at("deleted"));
  for (const name of ["changed", "new", "deleted"]) bucket.put(`set/${name}`, Buffer.from("theirs"));
  expect((await operator.cfs("admin origin status")).stdout).toMatch(/dirty +2 files or directories with 18 B to send, 1 key to delete/);
  expect(await operator.cfs("admin origin remove /data --yes")).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("3 changes with 18 B") as string,
  });
  bucket.faultOf = () => null;
  expect(await operator.cfs("admin origin flush /data")).toMatchObject({
    code: 3,
    stdout: expect.stringContaining("conflicts has 2 files") as string,
  });
  for (const name of ["changed", "new", "deleted"]) expect(await readFile(bed.at(name), "utf8")).toBe("theirs");
  expect(await operator.metrics(operator.node(1))).toMatch(/^cfs_origin_conflicts\{path="hidden-\w+"\} 2$/m);

  const { url } = JSON.parse(await operator.must("admin dashboard --json")) as { url: string };
  const { page } = await openTab(await openBrowser(), url);
  await page.getByRole("navigation", { name: "Pages" }).getByRole("link", { name: "Space" }).click();
  await expectText(page, "Origins", /2 conflicts.*nothing.*\d+ PUT, \d+ DELETE/s);
  await page.close();

  const follower = new Follower(operator);
  await follower.followAdvised(await follower.advice("origin-conflicts"), "list them", { PATH: "/data" });
  expect((await operator.cfs("admin origin remove /data --yes")).stderr).toContain("keeps 2 conflicts");
  expect(await stat(bed.at(".cfs-conflicts"))).toMatchObject({ uid: 0, mode: 0o40700 });
  for (const { path, keptPath } of (JSON.parse(await operator.must("admin origin conflicts /data --json")) as OriginConflictsReply)
    .conflicts)
    await (path === "/data/new" ? rm(join(bed.mnt, keptPath)) : rename(join(bed.mnt, keptPath), join(bed.mnt, path)));
  expect(await bed.flushed()).toEqual({ "set/own": "own", "set/changed": "our changed", "set/new": "theirs", "set/deleted": "theirs" });
  await expect.poll(async () => (await follower.reasons()).map(({ code }) => code)).not.toContain("origin-conflicts");
}

test.skipIf(why !== null)("an operator flushes, settles conflicts and removes an origin by what cfs prints", async () => {
  using bucket = await MockBucket.start();
  for (const [name, value] of Object.entries(MockBucket.env)) vi.stubEnv(name, value);
  onTestFinished(() => void vi.unstubAllEnvs());
  bucket.isWritable = true;
  for (const key of ["set/changed", "set/deleted"]) bucket.put(key, Buffer.from("old"));
  await buildDashboard();
  await Operator.with({ nodes: 1, drives: 3 }, async (operator) => {
    const bed = new OriginBed(operator.cluster, bucket);
    const add = `admin origin add /data s3://bucket/set --s3-endpoint ${bucket.endpoint} --write-back`;
    expect(await operator.must(add)).toMatch(/with write-back\n.*dirty +nothing.*conflicts +none/s);
    await loseAndWin(bed, operator);
    const { objects } = bucket;
    await operator.must("admin origin remove /data --yes");

    await operator.must(add);
    bucket.faultOf = ({ kind }) => (kind === "other" ? "deny" : null);
    await writeFile(bed.at("unsent"), "lost");
    await rename(bed.at("own"), bed.at("moved"));
    await rm(bed.at("changed"));
    await operator.must("admin origin remove /data --yes --force");
    bucket.faultOf = () => null;
    await operator.must(add);
    expect([await bed.flushed().then(() => bucket.objects), await readdir(bed.at())]).toEqual([
      objects,
      expect.not.arrayContaining(["unsent"]),
    ]);
    await bed.fsck();
  });
});
