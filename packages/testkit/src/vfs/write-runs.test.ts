/** Writes that continue each other become one command, between a real vfs, session and engine. */
import { silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { EngineBed } from "@cfs/engine/testing";
import { CachedVfs } from "@cfs/vfs";
import { expect, test, vi } from "vitest";
import { root } from "./fixture.ts";

const callBytes = 5_000;

async function mounted(bed: EngineBed) {
  const [ino, remote] = [await bed.create(), await bed.connect()];
  const vfs = new CachedVfs({ remote, clock: new ManualClock({ tickMs: 1 }), logger: silentLogger });
  const { handle } = await vfs.open(ino, 2, root);
  const expected = Buffer.alloc(4 << 20);
  let callCount = 0;
  return {
    vfs,
    handle,
    remote,
    inode: () => bed.engine.shards.first.state.inode(ino),
    shown: async () => (await vfs.getAttributes(ino)).attributes,
    write: async (offsetBytes: number, killSetId = false): Promise<void> => {
      const data = Buffer.alloc(callBytes, 1 + (callCount++ % 255));
      expected.set(data, offsetBytes);
      await vfs.write(handle, offsetBytes, data, { killSetId, fromPageCache: false });
    },
    isRight: async (offsetBytes: number, lengthBytes: number): Promise<boolean> => {
      const result = await vfs.read(handle, offsetBytes, lengthBytes);
      return Buffer.concat(result.parts).equals(expected.subarray(offsetBytes, offsetBytes + lengthBytes));
    },
  };
}

test.for([
  ["root", false],
  ["an ordinary user", true],
] as const)("600 calls of %s need few commands, and leave the same bytes, size and time", async ([, killSetId]) => {
  await using bed = await EngineBed.start();
  const at = await mounted(bed);
  for (let call = 0; call < 600; call++) await at.write(call * callBytes, killSetId);
  await at.vfs.sync(at.handle, false);
  expect(at.remote.durableSeq).toBeLessThan(15);
  const { sizeBytes, mtime } = await at.shown();
  expect(at.inode()).toMatchObject({ sizeBytes: 600 * callBytes, mtimeSec: mtime.sec, mtimeNsec: mtime.nsec });
  for (let from = 0; from < sizeBytes; from += 1e6) expect(await at.isRight(from, 1e6)).toBe(true);
});

test("a gap, an overwrite and a read end a run", async () => {
  await using bed = await EngineBed.start();
  const at = await mounted(bed);
  for (let call = 0, offsetBytes = 0; call < 100; call++, offsetBytes += callBytes) {
    if (call % 10 === 7) offsetBytes += call < 50 ? 100 : -100;
    await at.write(offsetBytes);
    if (call % 10 === 4) expect(await at.isRight(offsetBytes, callBytes)).toBe(true);
  }
  expect(await at.isRight(0, 100 * callBytes)).toBe(true);
});

test("a run becomes durable although nobody waits for it", async () => {
  await using bed = await EngineBed.start();
  const at = await mounted(bed);
  for (let call = 0; call < 3; call++) await at.write(call * callBytes);
  await vi.waitFor(() => expect(at.inode()?.sizeBytes).toBe(3 * callBytes), { timeout: 20_000 });
});

test("a run that ends behind reserved space is stored, although the drives have just become full", async () => {
  await using bed = await EngineBed.start();
  const at = await mounted(bed);
  await at.vfs.allocate(at.handle, 0, 0, 10 * callBytes, root);
  await at.vfs.sync(at.handle, false);
  for (let call = 0; call < 12; call++) await at.write(call * callBytes);
  expect(at.inode()?.sizeBytes).toBe(10 * callBytes);
  vi.spyOn(bed.engine.capacity, "availableBytes", "get").mockReturnValue(0);
  await at.vfs.sync(at.handle, false);
  expect(await at.isRight(0, 12 * callBytes)).toBe(true);
  await expect(async () => at.write(12 * callBytes)).rejects.toMatchObject({ code: "NO_SPACE" });
});
