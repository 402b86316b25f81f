/** Blocks whose checksums have come with the plan, because the ticket opens no header. */
import { randomBytes } from "node:crypto";
import { ManualClock } from "@cfs/core/testing";
import type { PlannedSegment } from "@cfs/session";
import { nativeCodec } from "@cfs/storage/reading";
import { expect, test } from "vitest";
import { ThreadBed } from "../testing/thread-bed.ts";
import { NodeFragments } from "./node-fragments.ts";

test("they are verified, and a late node is given up", async () => {
  await using bed = await ThreadBed.open(1);
  const [content, clock, node] = [randomBytes(100_000), new ManualClock(), bed.nodes[0]];
  bed.store(content);
  const fragment = node.fragments.get(1) ?? expect.unreachable();
  const { checksums, fragmentBytes } = nativeCodec.decodeHeader(fragment.subarray(0, 4096));
  const open = Buffer.from(fragment.subarray(4 * 4096, 9 * 4096));
  node.fragments.set(2, open);
  const part = { firstBlock: 3, checksums: checksums.subarray(3 * 4, 8 * 4) };
  const places = [{ drive: 0, address: node.address, ticket: Uint8Array.of(2), part }];
  const segment: PlannedSegment = { id: 1, generation: 1, k: 1, m: 0, fragmentBytes, places };
  const source = new NodeFragments({ ...bed.linkParts, clock }, "0a".repeat(16), () => undefined);
  const fetch = (firstBlock: number): Promise<Uint8Array> => source.fetchVerified(segment, 0, firstBlock, 2) ?? expect.unreachable();
  try {
    const blocks = await fetch(4);
    expect(content.subarray(4 * 4096, 6 * 4096).equals(blocks)).toBe(true);
    source.give(blocks);
    await expect(fetch(2)).rejects.toThrow(/^UNREACHABLE/);
    open[2 * 4096] ^= 1;
    await expect(fetch(4)).rejects.toThrow(/^CORRUPT/);
    expect(bed.lent.size).toBe(0);
    node.state = "is silent";
    const late = fetch(4);
    clock.advance(500);
    await expect(late).rejects.toThrow(/^TIMED_OUT/);
  } finally {
    await source.close();
  }
});
