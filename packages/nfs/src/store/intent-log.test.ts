import { rootInode } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { MemoryIo, openPlain, seededRandom } from "@cfs/storage";
import { expect, test } from "vitest";
import { frameBytesMax, IntentLog } from "./intent-log.ts";

async function newLog() {
  const io = new MemoryIo({ random: seededRandom(1) });
  const place = { io, path: "/log", sizeBytes: frameBytesMax };
  const log = await IntentLog.open(place);
  const file = await io.open(place.path, openPlain);
  return {
    log,
    append: (seq: number, bytes: number) =>
      log.append([{ seq, command: { type: "reap", ino: rootInode }, payload: [new Uint8Array(bytes)] }], seq),
    after: async (seq: number, nonce = log.nonce) =>
      (await IntentLog.read(place, { nonce, seq, clientId: "" as ClientId })).map((entry) => entry.seq),
    truncate: (sizeBytes: number) => io.truncate(file, sizeBytes),
    async flip(at: number) {
      const byte = new Uint8Array(1);
      await io.read(file, byte, at);
      await io.write(file, [byte.map((value) => value ^ 0x81)], at);
    },
  };
}

test("the ring overwrites only frames that a checkpoint contains", async () => {
  const { log, append, after } = await newLog();
  for (const seq of [1, 2]) await append(seq, 200_000);
  expect(append(3, 200_000)).toBeNull();
  log.release(1);
  expect(append(3, 210_000)).toBeNull();
  await append(3, 200_000);
  expect(append(4, 1)).toBeNull();
  expect([await after(1), await after(2), await after(1, new Uint8Array(16))]).toEqual([[2, 3], [3], []]);
});

test("a wrong byte ends the log in the last frame, and is an error before it", async () => {
  const { append, after, flip, truncate } = await newLog();
  for (const seq of [1, 2]) await append(seq, 20);
  for (let at = 0; at < 48; at++) {
    await flip(at);
    await expect(after(0)).rejects.toThrow("command 1 is damaged");
    for (const place of [at, 4096 + at]) await flip(place);
    expect(await after(0)).toEqual([1]);
    await flip(4096 + at);
  }
  await truncate(4096);
  await expect(after(0)).rejects.toThrow("only 4096");
  await truncate(0);
  expect(await after(0)).toEqual([]);
});
