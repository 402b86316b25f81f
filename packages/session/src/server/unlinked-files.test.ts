/** Files without links that wait for the claims of their owners. */
import { silentLogger } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { Sharing } from "./sharing.ts";
import { UnlinkedFiles } from "./unlinked-files.ts";

const ada = "a".repeat(32) as ClientId;
const claim = { type: "claim", leases: [], openFiles: [], locks: [] } as const;

test.each(["comes", "is for another node"])("a file that waits for a second claim, which %s, holds up no other file", async (fate) => {
  const [sharing, run] = [new Sharing(), vi.fn<(command: unknown) => Promise<unknown>>(async () => ({ errno: 0 }))];
  const log = { state: { orphan: () => ada }, run };
  const unlinked = new UnlinkedFiles({ shards: { list: [log, log] } as never, sharing, logger: silentLogger });
  const arrive = (shard: number): void => sharing.claim(ada, { ...claim, scope: { epoch: 1, shards: [shard] } }, true, () => undefined);
  sharing.shardCount = 2;
  for (const shard of [0, 1]) sharing.expect([ada], shard);
  for (const ino of [2, 3]) unlinked.closed(ada, ino as InodeNumber);
  const whenSettled = vi.spyOn(sharing, "whenSettled");
  arrive(0);
  sharing.expect([ada], 0);
  await expect.poll(() => whenSettled.mock.calls.length).toBe(1);
  if (fate === "comes") arrive(0);
  else sharing.giveShards([0]);
  arrive(1);
  await expect.poll(() => run.mock.calls).toContainEqual([{ type: "reap", ino: 3 }]);
});
