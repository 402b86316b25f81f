/**
 * Bytes that copy_file_range shared while they still lay in the log are packed for everybody who
 * points at them: no payload stays for them.
 */
import { locate } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const lengthBytes = 9_000;
const soon = { timeout: 20_000, interval: 50 };

test("a copy of bytes in the log is packed too", async () => {
  await using bed = await EngineBed.start();
  const { state } = bed.engine.shards.first;
  const [source, target] = [await bed.create(), await bed.create()];
  const client = await bed.connect();
  const bytes = Buffer.alloc(lengthBytes, 7);
  const write = { type: "write", ino: source, offsetBytes: 0, lengthBytes, source: { kind: "payload" } } as const;
  client.submit(1, { ...write, setTimes: true, killSetId: false, spill: false, ...change }, [bytes], null);
  const copy = { type: "copyRange", source, sourceOffsetBytes: 1_000, target, targetOffsetBytes: 50_000, lengthBytes: 8_000 } as const;
  client.submit(2, { ...copy, ...change }, [], null);
  const kindsOf = (ino: typeof source): string[] => {
    const inode = state.inode(ino);
    return inode === null ? [] : locate(state.content, inode, 0, 100_000).map((piece) => piece.source.kind);
  };
  await vi.waitFor(() => expect([kindsOf(target), bed.rejections]).toEqual([["hole", "log"], []]), soon);
  bed.files.set(source, bytes);
  bed.files.set(target, Buffer.concat([Buffer.alloc(50_000), bytes.subarray(1_000)]));

  await vi.waitFor(() => expect([kindsOf(source), kindsOf(target)]).toEqual([["chunk"], ["hole", "chunk"]]), soon);
  expect(state.content.usage().journalLiveBytes).toBe(0);
  expect(await bed.check()).toEqual([]);
});
