/** When writers pause for the journal. */
import { expect, test } from "vitest";
import { JournalWaste } from "./journal-waste.ts";

test("writers pause until all is packed, once for four files, and only when space is short", async () => {
  const [log, capacity] = [{ fileCount: 9 }, { availableBytes: 1 << 30 }];
  let unpackedCount = 3;
  const shards = { usage: () => ({ journalLiveBytes: --unpackedCount }) };
  const clock = { after: (_ms: number, run: () => void) => (setImmediate(run), () => {}) };
  const journal = new JournalWaste({ log: { log, fileBytes: 4 << 20 }, capacity, shards, clock } as never);
  expect(journal.pace()).toBeNull();
  capacity.availableBytes = 128 << 20;
  await journal.pace();
  expect(unpackedCount).toBe(0);
  // A follower that is behind keeps the files.
  log.fileCount = 12;
  expect(journal.pace()).toBeNull();
  log.fileCount = 13;
  expect(journal.pace()).not.toBeNull();
});
