/** What small files write to one of several copies of the state, until they are packed. */
import { randomBytes } from "node:crypto";
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { inodeNumber, rootInode, silentLogger, systemClock } from "@cfs/core";
import type { Name } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { inlineBytesMax } from "@cfs/namespace";
import { Rocks } from "@cfs/native";
import { MirroredKv, seededRandom } from "@cfs/storage";
import { expect, test, vi } from "vitest";
import { mayNoteBatches, stemLengthOf } from "./small-file-rule.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1_800_000_000, nsec: 123_456_789 } } as const;
const file = { type: "makeNode", parent: rootInode, kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null, ...change } as const;
const write = { type: "write", offsetBytes: 0, setTimes: true, killSetId: false, spill: false, ...change } as const;
const fileCount = 240;
/** What 0.3.0 writes too. A slow machine has more batches, so the same run gives the measure. */
const oldKinds = /^s.{3}[ABCDEFIJMSU]|^\xff{32}(?:marker|stamp)/s;

function* entriesOf(list: Buffer): Generator<{ key: string; sizeBytes: number }> {
  for (let at = 0; at < list.length;) {
    const key = list.toString("latin1", at + 4, at + 4 + list.readUInt32LE(at));
    const sizeBytes = key.length + Math.max(0, list.readInt32LE(at + 4 + key.length));
    yield { key, sizeBytes };
    at += 8 + sizeBytes;
  }
}

async function writeFiles(bed: EngineBed, lengthBytes: number, filesPerSync: number): Promise<void> {
  const [client, shard, machine] = [await bed.connect(), bed.engine.shards.list[0]!, bed.replicas.machine(1)];
  const { granted } = await shard.commit({ type: "grantInodes", clientId: client.clientId, count: fileCount }, "no numbers");
  for (let count = 1; count <= fileCount; count++) {
    const [ino, bytes] = [inodeNumber(granted!.begin + count - 1, 0), randomBytes(lengthBytes)];
    const source = lengthBytes <= inlineBytesMax ? ({ kind: "inline", bytes } as const) : ({ kind: "payload" } as const);
    client.submit(2 * count - 1, { ...file, ino, name: bytes.toString("hex", 0, 6) as Name }, [], null);
    client.submit(2 * count, { ...write, ino, lengthBytes, source }, source.kind === "inline" ? [] : [bytes], null);
    if (count % filesPerSync > 0) continue;
    client.hurry();
    while (client.durableSeq < 2 * count) await new Promise(setImmediate);
  }
  await machine.checkpoint();
  bed.work.packer.hurry();
  await expect.poll(() => shard.state.usage().journalLiveBytes, { timeout: 20_000 }).toBe(0);
  await machine.checkpoint();
  expect(bed.rejections).toEqual([]);
}

test.each([
  [1, fileCount],
  [16, fileCount],
  [16, 1],
])("lists, sums and notes add at most a tenth to files of %i KiB, %i for each sync", async (kibibytes, filesPerSync) => {
  await using root = await mkdtempDisposable(`${tmpdir()}/cfs-writes-`);
  const parts = { clock: systemClock(), log: silentLogger, notes: { random: seededRandom(1), isAllowed: mayNoteBatches, stemLengthOf } };
  const listener = { onMemberFailed: () => expect.unreachable(), onResync: () => undefined };
  await using store = await MirroredKv.open(parts, [`${root.path}/a`, `${root.path}/b`], listener, { storeId: "node" });
  await using bed = await EngineBed.start({ state: { store } });
  await bed.replicas.machine(1).checkpoint();
  using spy = vi.spyOn(Rocks.prototype, "write");
  await writeFiles(bed, kibibytes << 10, filesPerSync);
  const all = spy.mock.calls.flatMap(([lists]) => lists.flatMap((list) => [...entriesOf(list)]));
  const old = all.filter(({ key }) => oldKinds.test(key));
  const bytesOf = (some: typeof all): number => some.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  expect(all.some(({ key }) => key.endsWith("\xfflast"))).toBe(true);
  expect(all.length / old.length).toBeLessThan(1.1);
  expect(bytesOf(all) / bytesOf(old)).toBeLessThan(1.1);
});
