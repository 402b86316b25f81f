/**
 * A truncate in steps is ended whoever is gone: the server that did a part of it, or the client
 * that asked for it.
 */
import { silentLogger, systemClock } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { listTruncations, regionBytes, stepsOf } from "@cfs/namespace";
import type { SetAttributes } from "@cfs/namespace";
import { Shard } from "@cfs/replication";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { endTruncations } from "./truncations.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const none = { mode: null, uid: null, gid: null, atime: null, mtime: null, ctime: null } as const;
const soon = { timeout: 20_000, interval: 1 };
const sizeBytes = 3_500 * regionBytes;

async function largeFile(bed: EngineBed): Promise<InodeNumber> {
  const ino = await bed.create();
  await bed.run({ type: "allocate", ino, action: "reserve", keepSize: false, offsetBytes: 0, lengthBytes: sizeBytes, ...change });
  bed.files.delete(ino);
  return ino;
}

function truncateTo(ino: InodeNumber, bytes: number): SetAttributes {
  return { type: "setAttributes", ino, sizeBytes: bytes, ...none, isTouch: false, killSetId: false, ...change };
}

test("a start ends what was begun, and only that", async () => {
  await using bed = await EngineBed.start();
  const shard = bed.engine.shards.first;
  const { state } = shard;
  const [begun, whole] = [await largeFile(bed), await largeFile(bed)];
  const steps = stepsOf(state, truncateTo(begun, 700));
  for (let count = 0; count < 2; count++) await bed.run(steps.next().value);
  expect(await listTruncations(state, 0, 10)).toEqual([{ ino: begun, sizeBytes: 700 }]);
  expect(state.inode(begun)?.sizeBytes).toBeGreaterThan(700);

  await endTruncations({ shard, clock: systemClock(), logger: silentLogger });
  expect([state.inode(begun)?.sizeBytes, state.inode(whole)?.sizeBytes]).toEqual([700, sizeBytes]);
  expect(await listTruncations(state, 0, 10)).toEqual([]);
  expect(await bed.check()).toEqual([]);
});

test("the server ends what a client had begun that is gone", async () => {
  await using bed = await EngineBed.start();
  const { state } = bed.engine.shards.first;
  const ino = await largeFile(bed);
  const client = await bed.connect();
  const [run, gate] = [Reflect.get(Shard.prototype, "run"), Promise.withResolvers<void>()];
  // Drives in memory would let all steps end before the test can look.
  using _spy = vi.spyOn(Shard.prototype, "run").mockImplementation(async function (this: Shard, ...args) {
    if (state.truncation(ino) === 700) await gate.promise;
    return run.apply(this, args);
  });
  client.submit(1, truncateTo(ino, 700), [], null);
  // Its first step is done; nobody waits for the rest.
  await vi.waitFor(async () => expect(await listTruncations(state, 0, 10)).toHaveLength(1), soon);
  bed.cut();
  await new Promise(setImmediate);
  gate.resolve();
  await vi.waitFor(async () => expect(await listTruncations(state, 0, 10)).toEqual([]), soon);
  expect(state.inode(ino)?.sizeBytes).toBe(700);
  expect(await bed.check()).toEqual([]);
});

test("a truncate that is sent again leaves what came behind it", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  const { first } = bed.engine.shards;
  const [ino, client] = [await bed.create(), await bed.connect()];
  const commands = [
    truncateTo(ino, 0),
    { type: "allocate", ino, action: "reserve", keepSize: false, offsetBytes: 0, lengthBytes: sizeBytes, ...change } as const,
  ];
  // An earlier leader has applied both, and the client has not got that report.
  for (const [at, command] of commands.entries())
    await first.propose({ clientId: client.clientId, seq: at + 1, seqCount: 1, command, payload: null });
  for (const [at, command] of commands.entries()) client.submit(at + 1, command, [], null);
  await vi.waitFor(() => expect(client.durableSeq).toBe(2), { timeout: 20_000 });
  expect(first.state.inode(ino)?.sizeBytes).toBe(sizeBytes);
});
