/** A node works through a long backlog of commands in short turns. */
import { rootInode } from "@cfs/core";
import { proposalsMax } from "@cfs/replication";
import { expect, test } from "vitest";
import { EngineBed } from "./testing/engine-bed.ts";

test("sessions that send 30,000 commands each get only a window of them into the log at a time", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  const inodes = [rootInode, await bed.create(1)];
  const { driver } = bed.replicas;
  const propose = driver.propose.bind(driver);
  let [pending, pendingMax] = [0, 0];
  driver.propose = (...call) => {
    pendingMax = Math.max(pendingMax, ++pending);
    return propose(...call).finally(() => pending--);
  };
  // A reap of an inode that has names changes nothing.
  const count = 30_000;
  const clients = await Promise.all(inodes.map(() => bed.connect()));
  for (const [at, ino] of inodes.entries())
    for (let seq = 1; seq <= count; seq++) clients[at]?.submit(seq, { type: "reap", ino }, [], null);
  await expect.poll(() => clients.map(({ durableSeq }) => durableSeq)).toEqual([count, count]);
  expect(pendingMax).toBeLessThan(proposalsMax + 10);
  expect(bed.rejections).toEqual([]);
});
