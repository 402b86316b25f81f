import { errnoByCode, rootInode } from "@cfs/core";
import type { InodeNumber, Name, SegmentId } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { applyEntry } from "../apply-entry.ts";
import type { ClientCommand } from "../commands.ts";
import { decodeCommand, encodeCommand } from "../format/command-format.ts";
import type { Group } from "../format/group-format.ts";
import { cacheName } from "../keep/cache-marks.ts";
import { clientId, root, World } from "../testing/world.ts";
import { ungrouped } from "./group.ts";

const id = 1 as SegmentId;
const change = { caller: root, time: { sec: 1, nsec: 0 } };

function create(name: string, ino: InodeNumber, parent: InodeNumber = rootInode): ClientCommand {
  return { type: "makeNode", parent, name: name as Name, ino, kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null, ...change };
}

function write(ino: InodeNumber, chunkIndex: number): ClientCommand {
  const extents = [{ lengthBytes: 4096, source: { kind: "chunk", segment: id, chunkIndex, rawOffsetBytes: 0 } }] as const;
  const flags = { setTimes: true, killSetId: false, spill: false };
  return { type: "write", ino, offsetBytes: 0, lengthBytes: 4096, source: { kind: "extents", extents }, ...flags, ...change };
}

/** The numbers between the members have gone to other shards. */
function groupOf(...commands: ClientCommand[]): Group {
  const places = [0, 1, 2].map((drive) => ({ drive, container: 1, offsetBytes: 0 }));
  const chunks = [0, 4096].map((storedOffsetBytes) => ({ storedOffsetBytes, storedBytes: 4096, rawBytes: 4096, codec: 0 }));
  const segment = { id, k: 2, m: 1, fragmentBytes: 8192, segmentBytes: 9000, places, chunks };
  return { type: "group", segment, members: commands.map((command, at) => ({ seq: 2 * (at + 1), command })) };
}

function apply({ server }: World, group: Group) {
  const seq = group.members.at(-1)?.seq ?? 0;
  return applyEntry(server, { clientId, seq, seqCount: seq, command: decodeCommand(encodeCommand(group)) }, { index: 1, term: 1 });
}

test("each member has its own outcome, also when it comes again by itself", async () => {
  const world = new World();
  const [one, other, third] = [world.newInode(), world.newInode(), world.newInode()];
  const group = groupOf(create("a", one), create("a", other), write(other, 0), create("b", third), write(third, 1));
  const errnos = [0, errnoByCode.EXISTS, errnoByCode.STALE_HANDLE, 0, 0];
  expect(apply(world, group)).toEqual({ errno: 0, errnos });
  expect([world.inode(third).sizeBytes, world.server.segment(id)?.liveBytes]).toEqual([4096, 4096]);
  const again = group.members.map((member) => applyEntry(world.server, { clientId, ...member, seqCount: 2 }, { index: 2, term: 1 }).errno);
  expect(again).toEqual(errnos);
  expect(apply(world, group)).toMatchObject({ isBrokenOff: true, errnos: [] });
  await world.check();
});

test("a group changes nothing while a transaction has locked what any member needs", () => {
  const world = new World();
  const [one, other] = [world.newInode(), world.newInode()];
  const group = groupOf(create("a", one), write(one, 0), create("b", other), write(other, 1));
  const book = { prepared: [{ locks: [{ ino: other, mode: "move" }] }], decisions: [] };
  const locked = vi.spyOn(world.server, "transactions").mockReturnValue(book as never);
  expect([apply(world, group).postponed, world.server.inode(one), world.server.segment(id)]).toEqual(["locked", null, null]);
  locked.mockRestore();
  expect(apply(world, group).errnos).toEqual([0, 0, 0, 0]);
});

test.each([
  { cached: [true, true], isOfCache: true },
  { cached: [true, false], isOfCache: undefined },
])("the tier leaves a segment out only if all its new files are of caches: $cached", ({ cached, isOfCache }) => {
  const world = new World();
  const members = cached.flatMap((isSo, at): ClientCommand[] => {
    const [folder, ino] = [world.newInode(), world.newInode()];
    world.must({ ...create(`${at}`, folder), kind: "directory" } as ClientCommand);
    if (isSo) Object.assign(world.server.inode(folder) ?? {}, { xattrNames: [cacheName] });
    return [create("file", ino, folder), write(ino, at)];
  });
  expect(apply(world, groupOf(...members)).errnos).toEqual([0, 0, 0, 0]);
  expect(world.server.segment(id)?.isOfCache).toBe(isOfCache);
});

test("a salvage finds the names of a group, and the segment of each write", () => {
  const ino = new World().newInode();
  const group = groupOf(create("a", ino), write(ino, 0));
  expect(ungrouped(group)).toEqual([create("a", ino), { type: "writeSegment", segment: group.segment, writes: [write(ino, 0)] }]);
});

test("a group inside a group is refused", () => {
  const nested = { ...groupOf(), members: [{ seq: 1, command: groupOf() }] } as never;
  expect(() => decodeCommand(encodeCommand(nested))).toThrow("unknown type");
});
