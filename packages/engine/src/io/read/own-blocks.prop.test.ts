/** What the tickets of a small file open, with the real packer and the bytes on the drives. */
import { randomBytes } from "node:crypto";
import type { InodeNumber } from "@cfs/core";
import type { Tickets } from "@cfs/drives";
import { noAttributeChange } from "@cfs/namespace";
import type { PlanPiece } from "@cfs/session";
import { nativeCodec } from "@cfs/storage";
import fc from "fast-check";
import { expect, test } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { ReadPlanner } from "./read-planner.ts";

type TicketPlace = Parameters<Tickets["issue"]>[0];

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;

function plannerOf({ engine: { shards, segments: store } }: EngineBed): ReadPlanner {
  const issue = (place: TicketPlace): Uint8Array => Buffer.from(JSON.stringify(place));
  return new ReadPlanner({ shards, store, tickets: { issue }, addressOf: () => "node:1" });
}

async function restrictedPlan(planner: ReadPlanner, ino: InodeNumber): Promise<readonly PlanPiece[]> {
  await planner.loadChecksums([ino]);
  return planner.planFiles([ino], true)[0]?.pieces ?? [];
}

/** All that the tickets open, without the stored bytes of the pieces. It must be zeros. */
async function restOf(bed: EngineBed, pieces: readonly PlanPiece[]): Promise<Buffer> {
  const stored = pieces.filter((piece) => piece.kind !== "server");
  const rests: Buffer[] = [];
  for (const segment of new Set(stored.map((piece) => piece.segment))) {
    const record = (await bed.segments()).find(({ id }) => id === segment.id) ?? expect.unreachable();
    const seen = Buffer.alloc(segment.k * segment.fragmentBytes);
    for (const [index, { ticket, part }] of segment.places.entries()) {
      if (ticket.length === 0) continue;
      const { offsetBytes, sizeBytes } = JSON.parse(Buffer.from(ticket).toString()) as TicketPlace;
      const payloadAt = offsetBytes - (record.places[index]?.offsetBytes ?? 0) - 4096;
      expect([index < segment.k, payloadAt >= 0, payloadAt + sizeBytes <= segment.fragmentBytes]).toEqual([true, true, true]);
      const range = await bed.engine.segments.read(record, index * segment.fragmentBytes + payloadAt, sizeBytes);
      const blocks = Buffer.concat(range.parts);
      range.release();
      expect([part?.firstBlock, part?.checksums.length]).toEqual([payloadAt / 4096, sizeBytes / 1024]);
      expect(nativeCodec.verifyBlocks(blocks, part?.checksums ?? Buffer.alloc(0), 0, sizeBytes / 4096)).toBe(true);
      blocks.copy(seen, index * segment.fragmentBytes + payloadAt);
    }
    for (const piece of stored.filter((one) => one.segment === segment))
      seen.fill(0, piece.storedOffsetBytes, piece.storedOffsetBytes + (piece.kind === "packed" ? piece.storedBytes : piece.lengthBytes));
    rests.push(seen);
  }
  return Buffer.concat(rests);
}

const file = fc.record({
  lengthBytes: fc.oneof(fc.integer({ min: 4_097, max: 200_000 }), fc.constantFrom(8_192, 65_536, 100_000)),
  compresses: fc.constantFrom(false, false, true),
  cutBytes: fc.constantFrom(0, 0, 0, 1, 3_000),
});

test("a restricted mount gets no byte of another file, of removed data, of the table or of parity", async () => {
  await using bed = await EngineBed.start();
  const planner = plannerOf(bed);
  const counts = { planned: 0, refused: 0 };
  const property = fc.asyncProperty(fc.array(file, { minLength: 1, maxLength: 6 }), async (files) => {
    const writes = [];
    for (const { lengthBytes, compresses, cutBytes } of files) {
      const bytes = compresses ? Buffer.alloc(lengthBytes, randomBytes(999)) : randomBytes(lengthBytes);
      writes.push({ ino: await bed.create(), offsetBytes: 0, lengthBytes, bytes, cutBytes });
    }
    await bed.write(...writes);
    for (const { ino, lengthBytes, cutBytes } of writes) {
      if (cutBytes > 0) await bed.run({ ...noAttributeChange, ...change, ino, sizeBytes: lengthBytes - cutBytes });
      const pieces = await restrictedPlan(planner, ino);
      counts[pieces.length > 0 ? "planned" : "refused"]++;
      if (cutBytes > 0) expect(pieces).toEqual([]);
      const rest = await restOf(bed, pieces);
      expect(rest.equals(Buffer.alloc(rest.length))).toBe(true);
      expect(planner.planFiles([ino], false)[0]?.pieces.reduce((sum, piece) => sum + piece.lengthBytes, 0)).toBe(lengthBytes - cutBytes);
    }
  });
  await fc.assert(property, { numRuns: 40 });
  expect(Math.min(counts.planned, counts.refused)).toBeGreaterThan(0);
});

test("of files of 100 KB it gets all but the last of a segment, once their checksums are known", async () => {
  await using bed = await EngineBed.start();
  const planner = plannerOf(bed);
  const inos = [await bed.create(), await bed.create(), await bed.create()];
  await bed.write(...inos.map((ino) => ({ ino, offsetBytes: 0, lengthBytes: 100_000 })));
  const counts = (isRestricted: boolean): number[] => planner.planFiles(inos, isRestricted).map(({ pieces }) => pieces.length);
  expect([counts(false), counts(true)]).toEqual([[1, 1, 1], [0, 0, 0]]); // prettier-ignore
  await planner.loadChecksums(inos);
  expect([counts(true), planner.loadChecksums(inos)]).toEqual([[1, 1, 0], null]);
  await bed.punch(inos[0], 8_192, 4_096);
  expect(counts(false)).toEqual([0, 1, 1]);
});
