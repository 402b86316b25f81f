/** Large bodies: how they are cut into writes and reads, and that their memory comes back. */
import { MemoryServer } from "@cfs/testkit";
import { expect, test, vi } from "vitest";
import { DirectGateway } from "../testing/direct-gateway.ts";
import { openObject } from "./open-object.ts";
import { publish } from "./publish.ts";
import { stage } from "./staged-file.ts";
import { Store } from "./store.ts";
import type { Bucket } from "./store.ts";

const mebibyte = 1 << 20;
const description = { etag: "e", headers: [], metadata: [] };

async function start(): Promise<{ gateway: DirectGateway; bucket: Bucket }> {
  const gateway = await new DirectGateway(new MemoryServer({})).prepare();
  const { vfs } = gateway;
  return { gateway, bucket: await new Store().bucket({ vfs, root: vfs.root, user: { uid: 1000, gid: 1000, pid: 0, groups: [] } }, "box") };
}

test.for([
  [true, [1000, mebibyte, mebibyte, 402_851]],
  [false, [1000, 1_000_000, mebibyte, 451_424, 3]],
] as const)("pieces from one buffer that changes arrive in order; with a batch: %s", async ([hasBatch, lengths]) => {
  const { gateway, bucket } = await start();
  const { batches } = bucket.store;
  if (!hasBatch) while (batches.take() !== null);
  const [usedCount, write, buffer] = [batches.usedCount, vi.spyOn(bucket.vfs, "write"), Buffer.alloc(1_500_000)];
  let text = "";
  await using staged = await stage(bucket, "key");
  for (const [at, length] of [1000, 1_000_000, 1_500_000, 3].entries()) {
    text += buffer.fill(`piece ${at}`).toString("latin1", 0, length);
    await staged.append(buffer.subarray(0, length));
  }
  await publish(bucket, "key", staged, description);
  await staged.close();
  await staged.close();
  expect(write.mock.calls.map(([, , bytes]) => bytes.length)).toEqual(lengths);
  expect((await gateway.call("GetObject", { key: "key" })).text === text).toBe(true);
  expect(batches.usedCount).toBe(usedCount);
});

test("bytes of another object follow those of the batch", async () => {
  const { gateway, bucket } = await start();
  await gateway.put("source", "b".repeat(5000));
  await using source = await openObject(bucket, "source");
  await using staged = await stage(bucket, "key");
  await staged.append(Buffer.alloc(5000, "a"));
  if (source !== null) await staged.appendFrom(source, 0, 5000);
  await publish(bucket, "key", staged, description);
  expect((await gateway.call("GetObject", { key: "key" })).text).toBe("a".repeat(5000) + "b".repeat(5000));
});

test("many readers stop reading ahead, and each gets its piece", async () => {
  const { gateway, bucket } = await start();
  await gateway.put("key", "a".repeat(4 * mebibyte));
  await using open = await openObject(bucket, "key");
  const read = vi.spyOn(bucket.vfs, "read");
  const readers = Array.from({ length: 6 }, () => open?.pieces(0, 4 * mebibyte));
  const firsts = readers.map(async (reader) => {
    const first = await reader?.next();
    if (first?.done === false) first.value.release();
  });
  expect(read.mock.calls.map(([, offsetBytes]) => offsetBytes / mebibyte)).toEqual([0, 1, 2, 3, 0, 1, 2, 3, 0, 0, 0, 0]);
  await Promise.all(firsts);
  for (const reader of readers) await reader?.return(undefined);
  expect(bucket.store).toMatchObject({ readingBytes: 0, heldBytes: 0 });
});
