/** Names of blocks, from a real engine through a real session. */
import { namedBlockBytes as block, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { live, rulesWithStamps } from "@cfs/namespace";
import type { SessionClient } from "@cfs/session/client";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";

const someName: unknown = expect.stringMatching(/^.{16}$/s);
const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;

async function fileIn(bed: EngineBed, lengthBytes: number = 8_192, shard: number = 0): Promise<InodeNumber> {
  const ino = await bed.create(shard);
  await bed.write({ ino, offsetBytes: 0, lengthBytes });
  return ino;
}

async function namesOf(client: SessionClient, ino: InodeNumber, count: number = 1, cut: number = live): Promise<readonly unknown[]> {
  return (await client.fetchBlockNames(cut, ino, 0, count)).names;
}

test("clones and snapshots share names, and a change renames only its block", async () => {
  await using bed = await EngineBed.start();
  const [ino, clone] = [await fileIn(bed, block + 9_000), await bed.create()];
  await bed.copy(ino, 0, clone, 0, block + 9_000);
  const name = "s" as Name;
  const { snapshot } = await bed.engine.snapshots.create({ name, isScheduled: false }, async () => ({ root: rootInode, path: "/" }));
  const client = await bed.connect();
  const before = await namesOf(client, ino, 3);
  expect(before).toEqual([someName, someName, null]);
  expect(await namesOf(client, clone, 3)).toEqual(before);
  await bed.punch(ino, 4_096, 4_096);
  await bed.punch(clone, 8_192, 4_096);
  const after = [...(await namesOf(client, ino, 3)), ...(await namesOf(client, clone, 3))];
  expect(after).toEqual([someName, before[1], null, someName, before[1], null]);
  expect(new Set([before[0], after[0], after[3]]).size).toBe(3);
  expect(await namesOf(client, ino, 3, snapshot.cut)).toEqual(before);
  await bed.engine.snapshots.remove(name);
  expect(await Promise.all([namesOf(client, ino, 1, snapshot.cut), namesOf(client, ino)])).toEqual([[null], [after[0]]]);
});

test("a name survives the eviction of its segment, and needs its stamp", async () => {
  await using bed = await EngineBed.start();
  const [ino, client] = [await fileIn(bed), await bed.connect()];
  const before = await namesOf(client, ino);
  const { id } = (await bed.segments())[0] ?? expect.unreachable();
  const copy = { blob: "0".repeat(32), offsetBytes: 0, tableBytes: 1 };
  await bed.run({
    type: "changeTier",
    changes: [
      { kind: "copy", segment: id, copy },
      { kind: "evict", segment: id, blob: copy.blob },
    ],
  });
  expect(await namesOf(client, ino)).toEqual(before);
  const { state } = bed.engine.shards.first;
  state.setSegment(id, { ...(state.segment(id) ?? expect.unreachable()), stamp: "1".repeat(32) });
  expect(await namesOf(client, ino)).not.toEqual(before);
});

test("older rules store no stamp, and a mount gets names by the salt when they rise", async () => {
  const history = async (salt: string): Promise<readonly unknown[]> => {
    await using bed = await EngineBed.start();
    const { state } = bed.engine.shards.first;
    state.setSuperblock({ ...(state.superblock() ?? expect.unreachable()), rulesVersion: rulesWithStamps - 1 });
    const [ino, client] = [await fileIn(bed), await bed.connect()];
    expect((await bed.segments()).map(({ stamp }) => stamp)).toEqual([undefined]);
    expect([client.namesBlocks, await namesOf(client, ino)]).toEqual([false, [null]]);
    await bed.run({ type: "raiseRules", version: rulesWithStamps, salt });
    await bed.run({ type: "raiseRules", version: rulesWithStamps, salt: "f".repeat(32) });
    await expect.poll(() => namesOf(client, ino), { timeout: 20_000 }).toEqual([someName]);
    expect(client.honorsViewHolds).toBe(true);
    return await namesOf(client, ino);
  };
  expect(await history("1".repeat(32))).not.toEqual(await history("2".repeat(32)));
});

test("calls of one go share requests, and files without names spoil no others", async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const [one, other, logged] = [await fileIn(bed), await fileIn(bed, 8_192, 1), await fileIn(bed)];
  const client = await bed.connect();
  const write = { type: "write", ino: logged, offsetBytes: 0, lengthBytes: 1, source: { kind: "payload" } } as const;
  const command = { ...write, setTimes: true, killSetId: false, spill: false, ...change };
  await bed.engine.shards.first.propose({ clientId: null, seq: 0, seqCount: 0, command, payload: Buffer.of(1) });
  // Only shards that are claimed share a request.
  await namesOf(client, other);
  const counted = vi.spyOn(bed.engine.figures, "countOperation");
  const files = [rootInode, one, logged, other, (2 ** 40) as InodeNumber];
  const rounds = await Promise.all(Array.from({ length: 120 }, () => Promise.all(files.map((ino) => namesOf(client, ino)))));
  for (const names of rounds) expect(names.flat()).toEqual([null, someName, null, someName, null]);
  expect(counted.mock.calls.map(([kind]) => kind)).toEqual(["blockNames", "blockNames"]);
});

test("an interruption ends one call, and the other is answered behind the next welcome", async () => {
  await using bed = await EngineBed.start();
  const [ino, client] = [await fileIn(bed), await bed.connect()];
  const { welcomeCount } = client;
  const wait: Parameters<SessionClient["fetchBlockNames"]>[4] = { isInterrupted: false, onInterrupt: null };
  bed.cut();
  const [ended, patient] = [client.fetchBlockNames(live, ino, 0, 1, wait), namesOf(client, ino)];
  wait.onInterrupt?.();
  await expect(ended).rejects.toThrow(/^INTERRUPTED/);
  bed.heal();
  expect(await patient).toEqual([someName]);
  expect(client.welcomeCount).toBeGreaterThan(welcomeCount);
});
