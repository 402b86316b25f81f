/** No entry of the trash goes before its time, unless space is really short. */
import { draftName, inodeNumber, rootInode, silentLogger, systemClock } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { computeCapacity } from "@cfs/drives";
import { live, shardOf } from "@cfs/namespace";
import { expect, onTestFinished, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { TrashPurger } from "./trash-purger.ts";

const fileBytes = 8192;
const shortBytes = 64 << 20;
const caller = { uid: 0, gid: 0, groups: null } as const;

const driveWith = (freeMebi: number) =>
  computeCapacity([{ drive: 0, node: 1, device: 0, totalBytes: 1 << 30, freeBytes: freeMebi << 20, preparedBytes: 0 }]);

/** The engine's own purger rests. This one has the clock and the free space of the test. */
async function withTrash(bed: EngineBed, root = rootInode) {
  const { shards, views, trash } = bed.engine;
  await trash.change(() => [{ root, path: "/", keepMs: 100_000 }]);
  const now = { sec: 0, nsec: 0 };
  const clock = { ...systemClock(), wallTime: () => now, monotonicMs: () => now.sec * 1000 };
  const capacity = { availableBytes: 1 << 30, report: driveWith(1024) };
  const purger = new TrashPurger({ shards, views, trash: () => trash, clock, capacity, logger: silentLogger });
  const round = purger.round.bind(purger);
  const paused = vi.spyOn(TrashPurger.prototype, "round").mockResolvedValue();
  onTestFinished(() => paused.mockRestore());
  const files = new Map<string, InodeNumber>();
  return {
    capacity,
    purger,
    async discard(label: string, { shard = 0, parent = root, lengthBytes = fileBytes } = {}): Promise<void> {
      const ino = await bed.create(shard, parent);
      if (lengthBytes > 0) await bed.write({ ino, offsetBytes: 0, lengthBytes });
      const name = (await views.nameInHome(live, (await views.inode(live, ino)) ?? expect.unreachable())) ?? expect.unreachable();
      const time = { sec: files.set(label, ino).size, nsec: 0 };
      await bed.run({ type: "unlink", parent, name, directory: false, caller, time }, shardOf(parent, shards.count));
    },
    async leftAt(sec: number): Promise<string> {
      now.sec = sec;
      await round();
      return [...files].flatMap(([label, ino]) => (shards.ofInode(ino).state.inode(ino) === null ? [] : [label])).join(" ");
    },
  };
}

test("each entry stays for its whole time, also if its shard cannot see the trash directory", async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const [top, middle, deep, outside] = await Promise.all(["top", "middle", "deep", "outside"].map((name) => bed.makeDirectory(name)));
  for (const [name, newParent = rootInode] of [
    ["middle" as Name, top],
    ["deep" as Name, middle],
  ] as const)
    await bed.run({
      type: "rename",
      parent: rootInode,
      name,
      newParent,
      newName: name,
      flags: 0,
      whiteout: 0,
      caller,
      time: { sec: 1, nsec: 0 },
    });
  const { discard, leftAt } = await withTrash(bed, top);
  await discard("near");
  for (const label of ["far1", "far2"]) await discard(label, { shard: 1, parent: deep });
  await discard("outside", { shard: 1, parent: outside });
  expect(await leftAt(10)).toBe("near far1 far2");
  await discard("later");
  expect([await leftAt(50), await leftAt(110)]).toEqual(["near far1 far2 later", "near far1 far2 later"]);
  expect([await leftAt(111), await leftAt(151)]).toEqual(["later", ""]);
});

test("drives that are away cost nothing, and full ones cost each lacking byte only once", async () => {
  await using bed = await EngineBed.start();
  const { discard, leftAt, capacity } = await withTrash(bed);
  await discard("empty", { lengthBytes: 0 });
  for (const label of ["a", "b", "c"]) await discard(label);
  capacity.availableBytes = 0;
  expect(await leftAt(10)).toBe("empty a b c");
  capacity.availableBytes = shortBytes - fileBytes;
  capacity.report = driveWith(170);
  expect([await leftAt(11), await leftAt(25), await leftAt(26)]).toEqual(["empty b c", "empty b c", "empty c"]);
});

test("a small drive that is full by design costs nothing while a large one is away", async () => {
  await using bed = await EngineBed.start();
  const { discard, leftAt, capacity } = await withTrash(bed);
  await discard("a");
  const measure = (freeGibi: number): void => {
    const small = { drive: 0, node: 1, device: 0, totalBytes: 2 ** 30, freeBytes: 0, preparedBytes: 0, memberCount: 3 };
    const report = computeCapacity([small, { ...small, drive: 1, node: 2, totalBytes: 100 * 2 ** 30, freeBytes: freeGibi * 2 ** 30 }]);
    Object.assign(capacity, { report, availableBytes: report.availableBytes });
  };
  measure(90);
  expect([capacity.availableBytes, await leftAt(10)]).toEqual([0, "a"]);
  measure(3);
  expect(await leftAt(11)).toBe("");
});

test("a site that asks for space twice gets one share, and not the newest files", async () => {
  await using bed = await EngineBed.start();
  const { discard, leftAt, purger } = await withTrash(bed);
  for (const label of ["a", "b", "c"]) await discard(label);
  await leftAt(10);
  await discard("new");
  for (const share of [0.25, 0.25]) await purger.shrink(share);
  expect([await leftAt(70), purger.earlyBytes]).toEqual(["b c new", fileBytes]);
  await purger.shrink(0.25);
  expect(await leftAt(70)).toBe("c new");
});

test("a user's draft directory in another shard takes no file of another user past the trash", async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const { discard, leftAt } = await withTrash(bed);
  const ino = inodeNumber(900, 1);
  const node = { kind: "directory", mode: 0o777, umask: 0, rdev: 0, target: null, time: { sec: 1, nsec: 0 } } as const;
  await bed.run({ type: "makeNode", parent: rootInode, name: draftName("sync", "1"), ino, ...node, caller: { ...caller, uid: 1000 } });
  for (const shard of [0, 1]) await discard(String(shard), { shard, parent: ino });
  expect(await leftAt(10)).toBe("0 1");
});

test.each([[[]], [[{ root: rootInode, path: "/", keepMs: 1_000 }]]])(
  "an entry keeps its time if the settings become %j at once",
  async (roots) => {
    await using bed = await EngineBed.start();
    const { discard, leftAt } = await withTrash(bed);
    await discard("a");
    await bed.engine.trash.change(() => roots);
    expect([await leftAt(10), await leftAt(110), await leftAt(111)]).toEqual(["a", "a", ""]);
  },
);

test("the trash beyond a quota goes before older entries of others, and both make an event", async () => {
  await using bed = await EngineBed.start({ shardCount: 4 });
  const { quotas, trash } = bed.engine;
  const events: string[] = [];
  trash.excess.onEarlyPurge = (text) => events.push(text);
  const parent = await bed.makeDirectory("team");
  const [account, limit] = [{ kind: "directory", id: parent } as const, { hard: fileBytes, soft: 0, overSinceSec: 0 }];
  await quotas.set(account, "/team", () => ({ ...account, bytes: limit, inodes: limit, graceSec: 0 }));
  const { discard, leftAt, capacity } = await withTrash(bed);
  await discard("other");
  for (const [at, label] of ["a", "b", "c"].entries()) await discard(label, { parent, shard: 3 - at });
  expect(await leftAt(10)).toBe("other a b c");
  Object.assign(capacity, { availableBytes: shortBytes - fileBytes, report: driveWith(170) });
  expect(await leftAt(11)).toBe("other c");
  capacity.availableBytes = 0;
  expect(await leftAt(12)).toBe("");
  expect(events).toEqual([expect.stringContaining("/team exceed its quota"), expect.stringContaining("space is short")]);
});
