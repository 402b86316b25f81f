/** The memory of the journal while others have used up the pool. */
import { expect, test } from "vitest";
import { BufferPool } from "../device/buffer-pool.ts";
import { JournalTail } from "./journal-tail.ts";

test("a cache that cannot grow uses its oldest free chunk again", () => {
  const [pool, chunkBytes] = [BufferPool.onHeap(4 << 20), 2 << 20];
  const tail = new JournalTail(pool, { chunkBytes, cacheBytes: 4 * chunkBytes });
  pool.take(chunkBytes);
  const first = tail.room(1, 0, chunkBytes);
  first.usedBytes = chunkBytes;

  expect(tail.hasRoom()).toBe(true);
  expect(tail.room(1, chunkBytes, chunkBytes) === first).toBe(true);
  expect(tail.find(1, 0)).toBeNull();
});
