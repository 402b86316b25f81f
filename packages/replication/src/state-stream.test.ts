/** Threads and the event loop make and take the same stream, which earlier releases know too. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { silentLogger, systemClock } from "@cfs/core";
import { appliedKey, MemoryKv } from "@cfs/namespace";
import type { SnapshotKv } from "@cfs/namespace";
import { unpackRocksWrites } from "@cfs/native";
import { MirroredKv, seededRandom } from "@cfs/storage";
import { expect, onTestFinished, test, vi } from "vitest";
import { NamespaceMachine } from "./namespace-machine.ts";
import { clearBeside, stateHeadWrite, statePrefix, stateSpace } from "./shard-store.ts";
import { StateReader, StateWriter } from "./state-stream.ts";

const clock = systemClock();
const partBytes = 64 << 10;
const records = Array.from({ length: 1_500 }, (_, at) => ({ key: `v\xfe${at}`, value: Buffer.alloc(at === 7 ? 150_000 : at, at) }));

async function streamOf(kv: SnapshotKv, generation: number): Promise<Buffer> {
  const [reader, parts] = [new StateReader(1, stateSpace(kv, 1, generation).snapshot()), [] as Uint8Array[]];
  for (let isLast = false; !isLast;) {
    const part = await reader.read(parts.length * partBytes, partBytes);
    parts.push(part.bytes);
    ({ isLast } = part);
  }
  reader.close();
  return Buffer.concat(parts);
}

test("an encrypted store with value files takes, gives and deletes a state in pages", async () => {
  const [root, memory] = [await mkdtemp(`${tmpdir()}/cfs-stream-`), new MemoryKv()];
  onTestFinished(() => rm(root, { recursive: true }));
  const rule = { keyOffset: 4, keyByte: "v".charCodeAt(0), valueBytesMin: 512 };
  const options = { storeId: "node", keyOf: () => Buffer.alloc(32, 1), valueRuleOf: () => rule };
  const listener = { onMemberFailed: () => undefined, onResync: () => undefined };
  await using kv = await MirroredKv.open({ clock, log: silentLogger }, [root], listener, options);
  for (const generation of [0, 254]) stateSpace(kv, 1, generation).write(records.slice(0, 2));
  stateSpace(memory, 1, 0).write(records);
  const [stream, writer, write] = [await streamOf(memory, 0), new StateWriter(kv, statePrefix(1, 255)), vi.spyOn(kv, "write")];
  for (let at = 0; at < stream.length; at += partBytes) await writer.write(at, stream.subarray(at, at + partBytes));
  writer.finish();
  expect(stream.equals(await streamOf(kv, 255))).toBe(true);
  await clearBeside(kv, 1, 0, () => false);
  expect(await kv.scan({ begin: "", end: "z", limit: 10 })).toHaveLength(4);
  expect(write.mock.calls.flat(2).length).toBeLessThan(50);
});

test("nonsense is unpacked in part, or is CORRUPT", async () => {
  const random = seededRandom(1);
  for (let round = 0; round < 300; round++) {
    const bytes = Buffer.from(random.bytes(new Uint8Array(round % 40)).map((byte) => byte & 0x83));
    const outcome = await unpackRocksWrites("p", bytes).then(({ usedBytes }) => usedBytes <= bytes.length, String);
    expect(String(outcome)).toMatch(/^true$|CORRUPT/);
  }
});

test.each([
  ["removes the former state that a crash has left", 2, false, [false, true]],
  ["removes nothing by a head that does not fit the log", 1, false, [true, true]],
  ["for a rescue removes nothing", 2, true, [true, true]],
])("a start %s", async (_, generation, keepsFormerStates, left) => {
  const kv = new MemoryKv();
  stateSpace(kv, 1, 1).write(records.slice(0, 1));
  stateSpace(kv, 1, 2).write([{ key: appliedKey, value: Uint8Array.of(5) }]);
  kv.write([stateHeadWrite(1, { generation, staged: null })]);
  const machine = await NamespaceMachine.open({ kv, clock, logger: silentLogger, caches: {}, keepsFormerStates }, 1, 5);
  await machine.cleared;
  expect([(await streamOf(kv, 1)).length > 0, (await streamOf(kv, 2)).length > 0]).toEqual(left);
});
