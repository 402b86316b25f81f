/** A node works through a long backlog of commands in short turns. */
import { rootInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { regionBytes } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";
import { decodeEntries, proposalsMax } from "@cfs/replication";
import { expect, test } from "vitest";
import { EngineBed } from "./testing/engine-bed.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const noAttributes = { mode: null, uid: null, gid: null, atime: null, mtime: null, ctime: null, isTouch: false, killSetId: false };

/** Each list gets a session. Returns the most commands that were under way at a time. */
async function pendingMaxOf(bed: EngineBed, ...lists: readonly (readonly ClientCommand[])[]): Promise<number> {
  const { driver } = bed.replicas;
  const clients = await Promise.all(lists.map(() => bed.connect()));
  const propose = driver.propose.bind(driver);
  let [pending, pendingMax] = [0, 0];
  driver.propose = (...call) => {
    const count = decodeEntries(call[1]).length;
    pending += count;
    pendingMax = Math.max(pendingMax, pending);
    return propose(...call).finally(() => (pending -= count));
  };
  for (const [at, list] of lists.entries()) list.forEach((command, index) => clients[at]?.submit(index + 1, command, [], null));
  await expect.poll(() => clients.map(({ durableSeq }) => durableSeq)).toEqual(lists.map(({ length }) => length));
  driver.propose = propose;
  return pendingMax;
}

function allocate(ino: InodeNumber, action: "reserve" | "punch", regionCount: number): ClientCommand {
  return { type: "allocate", ino, action, keepSize: action === "punch", offsetBytes: 0, lengthBytes: regionCount * regionBytes, ...change };
}

function times(count: number, ...commands: readonly ClientCommand[]): ClientCommand[] {
  return Array.from({ length: count }, () => commands).flat();
}

test("small truncates and fallocates share their turns, and large ones and large copies do not", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 1 });
  const [ino, target] = [await bed.create(), await bed.create()];
  const truncate = { type: "setAttributes", ino, sizeBytes: 0, ...noAttributes, ...change } as const;
  expect(await pendingMaxOf(bed, times(50, allocate(ino, "reserve", 1), allocate(ino, "punch", 5_000), truncate))).toBeGreaterThan(20);
  const copy = {
    type: "copyRange",
    source: ino,
    target,
    sourceOffsetBytes: 0,
    targetOffsetBytes: 0,
    lengthBytes: 9 * regionBytes,
  } as const;
  expect(await pendingMaxOf(bed, [...times(20, allocate(ino, "reserve", 9)), ...times(20, { ...copy, ...change })])).toBeLessThan(10);
  expect(bed.rejections).toEqual([]);
});

test("sessions that send 30,000 commands each get only a window of them into the log at a time", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  // A reap of an inode that has names changes nothing.
  const lists = [rootInode, await bed.create(1)].map((ino) => times(30_000, { type: "reap", ino }));
  expect(await pendingMaxOf(bed, ...lists)).toBeLessThan(proposalsMax + 10);
  expect(bed.rejections).toEqual([]);
});
