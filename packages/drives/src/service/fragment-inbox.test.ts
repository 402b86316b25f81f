/** What a mount can do to a node with fragments that nobody has ordered. */
import { systemClock } from "@cfs/core";
import { BufferPool } from "@cfs/storage";
import { expect, test } from "vitest";
import { FragmentInbox } from "./fragment-inbox.ts";
import { payloadPool } from "./payload-pool.ts";

test.each([4_097, 524_289])("unordered fragments of %i bytes leave half of the pool to others", (sizeBytes) => {
  const pool = BufferPool.onHeap(64 << 20);
  const inbox = new FragmentInbox({ pool, clock: systemClock(), clusterId: "c".repeat(32) });
  // Each comes on a new stream, so no pause stops them.
  for (let count = 0; count < Math.min(4_096, (64 << 20) / sizeBytes); count++)
    inbox.put({ token: String(count), index: 0 }, payloadPool(pool).allocate(sizeBytes), {
      pause: () => undefined,
      resume: () => undefined,
    });
  expect(pool.statistics.usedBytes).toBeLessThan(32 << 20);
  inbox.close();
  pool.assertNoLeak();
});
