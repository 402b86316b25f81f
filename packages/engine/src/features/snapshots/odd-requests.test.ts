/** A mount may send any numbers. Each request gets an answer or an error, and no view changes. */
import { CfsError, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { seekData, seekHole } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";

const mebi = 1 << 20;
const numbers = [0, 1, mebi, 2 ** 32, 2 ** 52, Number.MAX_SAFE_INTEGER];
const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;

async function start() {
  const bed = await EngineBed.start({ shardCount: 2 });
  const [file, other, target] = [await bed.create(0), await bed.create(1), await bed.create(0)];
  for (const ino of [file, other]) await bed.write({ ino, offsetBytes: 0, lengthBytes: mebi });
  const made = await bed.engine.snapshots.create({ name: "a" as Name, isScheduled: false }, async () => ({ root: rootInode, path: "/" }));
  const younger = await bed.create(0);
  const inodes = [file, other, younger, rootInode, ...numbers] as InodeNumber[];
  return { bed, client: await bed.connect(), file, target, inodes, cuts: [made.snapshot.cut, 2 ** 32 - 1] };
}

test("requests in a view", async () => {
  const { client, inodes, cuts, ...rest } = await start();
  await using bed = rest.bed;
  const outcomes = new Set<string>();
  const ask = async (request: Promise<unknown>): Promise<unknown> =>
    outcomes.add(
      await request.then(
        () => "done",
        (reason: unknown) => CfsError.from(reason).code,
      ),
    );
  for (const ino of inodes) {
    await ask(client.fetchSnapshots(ino));
    for (const view of cuts.map((cut) => client.viewAt(cut))) {
      await ask(view.fetchInode(ino, true));
      for (const name of ["", "..", "a/b", "\0", "n".repeat(5_000)])
        await Promise.all([ask(view.fetchDirent(ino, name as Name, true)), ask(view.fetchXattr(ino, name))]);
      for (const number of numbers) {
        const seeks = [0, seekData, seekHole].map((whence) => view.seek(ino, number, whence));
        await Promise.all(
          [...seeks, view.fetchDirectory(ino, number, 1, true), view.read(ino, number, 9), view.read(ino, 1, number)].map(ask),
        );
      }
    }
  }
  expect([...outcomes].sort()).toEqual(["INVALID", "NO_DEVICE", "STALE_HANDLE", "done"]);
  expect([bed.rejections, await bed.check()]).toEqual([[], []]);
});

test("copies from a view", async () => {
  const { client, file, target, inodes, cuts, ...rest } = await start();
  await using bed = rest.bed;
  const last = Number.MAX_SAFE_INTEGER;
  const ranges = [
    [0, 0, 0],
    [0, 0, last],
    [last, 0, 1],
    [0, last, 1],
    [last, last, last],
    [1, 0, mebi],
    [0, 0, mebi],
  ] as const;
  let seq = 0;
  for (const cut of cuts) {
    for (const source of inodes.filter((ino) => ino > 0)) {
      for (const [sourceOffsetBytes, targetOffsetBytes, lengthBytes] of ranges)
        client.submit(
          ++seq,
          { type: "copyRange", cut, source, target, sourceOffsetBytes, targetOffsetBytes, lengthBytes, ...change },
          [],
          null,
        );
    }
  }
  client.hurry();
  await vi.waitFor(() => expect(client.durableSeq).toBe(seq), { timeout: 25_000 });
  // Only the empty and the whole range of the file in the target's shard can be copied.
  expect(bed.rejections).toHaveLength(seq - 2);
  bed.files.set(target, bed.files.get(file) ?? expect.unreachable());
  expect(await bed.check()).toEqual([]);
});
