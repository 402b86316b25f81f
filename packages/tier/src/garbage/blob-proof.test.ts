/** No wrong key, task or quarantine makes the collector delete a blob that something needs. */
import { blobEntryKey } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { blobKey } from "../bucket/blob.ts";
import { added } from "../policies/policy-queues.ts";
import { SteppedTier } from "../testing/stepped-tier.ts";
import { Collector } from "./collector.ts";
import { Ledger } from "./ledger.ts";

const hourMs = 3_600_000;

async function collect(site: SteppedTier, hours: number, isRegular = true): Promise<void> {
  const collector = new Collector(site.node, site.sets);
  for (let count = 0; count < hours; count++, site.nowMs += hourMs) await collector.round(isRegular);
}

test.for(["key", "record", "key and index", "lists"])("a blob in use stays without its %s, with a task and in quarantine", async (lost) => {
  await using site = await SteppedTier.start({ retentionMs: 1_000 });
  const { tier, state } = site;
  const [kept, gone] = [await site.file(), await site.file()];
  const [blob, garbage, segment] = [await site.blobOf(kept), await site.blobOf(gone), site.segmentOf(kept)];
  const key = blobEntryKey({ ...segment, ...(segment.copy ?? expect.unreachable()) });
  await site.empty(gone);
  await site.sets.sync();
  if (lost === "record") state.setSegment(segment.id, null);
  expect(state.derived.has(key)).toBe(lost !== "record");
  state.derived.setKey(key, lost === "record");
  if (lost === "lists") vi.spyOn(tier, "hasQueues", "get").mockReturnValue(false);
  if (lost.includes("index")) await tier.bucket.put(blobKey(blob), (await tier.bucket.store.get(blobKey(blob)))!.subarray(0, -1));
  const ledger = await Ledger.open(tier.bucket, tier.host.clusterId, 0);
  await ledger.add([{ unit: blobKey(blob), timeMs: 0, setNumber: 0 }]);
  await collect(site, 1, false);
  await tier.commitIn(tier.engine.shards.first, [added("blobs", blob), added("blobs", "../owner")]);
  await collect(site, 3);
  expect(await Promise.all([blob, garbage].map((name) => tier.bucket.has(blobKey(name))))).toEqual([true, false]);
});

test("a blob stays for the sets that use it, also if it was condemned too early", async () => {
  await using site = await SteppedTier.start({ retentionMs: 5 * hourMs });
  const { bucket, host } = site.tier;
  const ino = await site.file();
  const key = blobKey(await site.blobOf(ino));
  await site.sets.sync();
  site.nowMs += hourMs;
  await (await Ledger.open(bucket, host.clusterId, 0)).add([{ unit: key, timeMs: 0, setNumber: 0 }]);
  await site.empty(ino);
  await collect(site, 4, false);
  expect(await bucket.has(key)).toBe(true);
  await collect(site, 3, false);
  expect(await bucket.has(key)).toBe(false);
});

test("the queue finds a thin blob without a listing, and the patrol a dead one without its task", async () => {
  await using site = await SteppedTier.start({ retentionMs: 1_000 });
  const [small, large] = [await site.file(), await site.file(undefined, 3 << 19)];
  const has = (blob: string): Promise<boolean> => site.tier.bucket.has(blobKey(blob));
  const thin = await site.blobOf(small, large);
  await site.empty(large);
  await collect(site, 3, false);
  const compacted = await site.blobOf(small);
  await site.empty(small);
  await site.node.policies.clear();
  await collect(site, 2, false);
  expect([await has(thin), await has(compacted)]).toEqual([false, true]);
  await collect(site, 2);
  expect(await has(compacted)).toBe(false);
});
