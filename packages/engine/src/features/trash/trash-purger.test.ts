/** What a lack of space costs the trash of a real engine. */
import { rootInode, silentLogger, systemClock } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { computeCapacity } from "@cfs/drives";
import { live } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { TrashPurger } from "./trash-purger.ts";

const mebi = 1 << 20;
const caller = { uid: 0, gid: 0, groups: null } as const;

/** Deletes four files of 1 MiB, which expire together. Returns them, the oldest first. */
async function fillTrash(bed: EngineBed): Promise<InodeNumber[]> {
  const { trash, shards } = bed.engine;
  await trash.change(() => [{ root: rootInode, path: "/", keepMs: 3_600_000 }]);
  const files = [await bed.create(), await bed.create(), await bed.create(), await bed.create()];
  for (const ino of files) await bed.write({ ino, offsetBytes: 0, lengthBytes: mebi });
  for (const [sec, ino] of files.entries()) {
    const name = (await bed.engine.views.nameInHome(live, shards.first.state.inode(ino) ?? expect.unreachable())) as Name;
    await bed.run({ type: "unlink", parent: rootInode, name, directory: false, caller, time: { sec, nsec: 0 } });
  }
  await trash.whenJudged();
  const ids = await shards.first.state.trash.list(0, null, 10);
  await bed.run({ type: "changeTrash", change: { kind: "expire", ids, expiresMs: Date.now() + 3_600_000 } });
  return files;
}

/** Which of the files are left after a round on a drive of 1 GiB that is nearly full. */
async function leftAfterRound(bed: EngineBed, files: readonly InodeNumber[], availableBytes: number): Promise<boolean[]> {
  const { shards, views, trash } = bed.engine;
  const report = computeCapacity([{ drive: 0, node: 1, device: 0, totalBytes: 1024 * mebi, freeBytes: 170 * mebi, preparedBytes: 0 }]);
  const parts = { shards, views, trash: () => trash, clock: systemClock(), logger: silentLogger };
  await new TrashPurger({ ...parts, capacity: { availableBytes, report } }).round();
  return files.map((ino) => shards.first.state.inode(ino) !== null);
}

test("a lack of space takes the oldest files, and only as many as it needs", async () => {
  await using bed = await EngineBed.start();
  const files = await fillTrash(bed);
  expect(await leftAfterRound(bed, files, 64 * mebi)).toEqual([true, true, true, true]);
  expect(await leftAfterRound(bed, files, 62 * mebi)).toEqual([false, false, true, true]);
});

test("the bytes of clones do not make space short", async () => {
  await using bed = await EngineBed.start();
  const files = await fillTrash(bed);
  const { state } = bed.engine.shards.first;
  vi.spyOn(state, "usage").mockReturnValue({ ...state.usage(), allocatedBytes: 2 ** 40 });
  expect(await leftAfterRound(bed, files, 64 * mebi)).toEqual([true, true, true, true]);
});

test("with a tier, full drives cost the trash nothing", async () => {
  await using bed = await EngineBed.start();
  const files = await fillTrash(bed);
  vi.spyOn(bed.engine.shards.first.state, "tierSettings").mockReturnValue(Uint8Array.of(1));
  expect(await leftAfterRound(bed, files, 0)).toEqual([true, true, true, true]);
});

test("the figure of the trash does not grow with clones", async () => {
  await using bed = await EngineBed.start();
  const { trash, views, shards } = bed.engine;
  await trash.change(() => [{ root: rootInode, path: "/", keepMs: 3_600_000 }]);
  const [first, second] = [await bed.create(), await bed.create()];
  await bed.write({ ino: first, offsetBytes: 0, lengthBytes: mebi });
  await bed.copy(first, 0, second, 0, mebi);
  for (const ino of [first, second]) {
    const name = (await views.nameInHome(live, shards.first.state.inode(ino) ?? expect.unreachable())) as Name;
    await bed.run({ type: "unlink", parent: rootInode, name, directory: false, caller, time: { sec: 1, nsec: 0 } });
  }
  await vi.waitFor(async () => expect((await trash.sums()).heldBytes / mebi).toBeCloseTo(1, 1));
});
