/** A replica stops at the border of an origin. No server here can list or read a bucket. */
import { inodeNumber, shardKeyOf } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import type { OriginChange, RemovedFile } from "@cfs/namespace";
import { script, SiteBed } from "@cfs/testkit/sim";
import { expect, test, vi } from "vitest";

vi.setConfig({ testTimeout: 180_000 });

/** Makes p/data an origin. The result replaces its files with those of these names. */
async function originOn(bed: SiteBed, site: SiteBed["a"]) {
  const { ino: directory } = await bed.on(site, (shell) => shell.stat("p/data"));
  const { keep, shards } = site.engine;
  const shard = shardOf(directory, shards.count);
  const commit = (change: OriginChange) =>
    bed.finish(keep.leases.during([directory], () => shards.commit(shard, { type: "changeOrigin", change }, "")));
  await commit({ kind: "top", directory, mark: { id: 7, key: "", etag: "", serial: 0 } });
  let removed: RemovedFile[] = [];
  return async (...names: string[]) => {
    const { granted } = await bed.finish(shards.at(shard).run({ type: "changeOrigin", change: { kind: "numbers", count: 8 } }));
    const time = { sec: 1, nsec: 0 };
    const added = names.map((name, at) => ({
      name,
      ino: inodeNumber(granted.begin + at, shardKeyOf(directory)),
      sizeBytes: 9_000,
      mtime: time,
      etag: "e",
    }));
    await commit({ kind: "files", directory, removed, added, uid: 0, gid: 0, time });
    removed = added.map(({ name, ino }) => ({ name, ino, heir: null }));
  };
}

test("the files of an origin stay on their site, and those that were there before go on both", async () => {
  const bed = await SiteBed.with("mkdir data", "write data/before 1");
  bed.isCut = true;
  await bed.on(bed.a, script("remove data/before"));
  const show = await originOn(bed, bed.a);
  await show("f", "g");
  await bed.on(bed.a, script("write beside 2"));
  await bed.settle();
  expect(await bed.files(bed.b)).toEqual({ "p/data/": "", "p/beside": "2" });
  expect(await bed.verify()).toMatchObject({ differenceCount: 0 });
});

test("the other site neither writes into an origin nor removes it, and keeps its own files", async () => {
  const bed = await SiteBed.with("mkdir data");
  const { a, b } = bed;
  const show = await originOn(bed, a);
  await show("f");
  await bed.on(b, script("write data/f own"));
  await bed.until(() => b.replica?.status().peerProblem?.message.includes("shows a bucket") === true, "the refusal");
  await show("g");
  await bed.on(b, script("write later 3"));
  await bed.pass(40);
  expect(await bed.on(a, (shell) => shell.tree("p/later"))).toEqual({ "p/later": "3" });
  await bed.on(b, script("remove later"));
  await bed.pass(10);
  expect([await bed.files(b), await bed.listed(b)]).toEqual([{ "p/data/f": "own" }, []]);
  await bed.on(b, script("remove data/f", "remove data"));
  await bed.settle();
  expect(await bed.on(a, (shell) => shell.stat("p/data"))).toMatchObject({ hasOrigin: true });
  expect(await bed.listed(a)).toEqual(["removed /data mine"]);
});
