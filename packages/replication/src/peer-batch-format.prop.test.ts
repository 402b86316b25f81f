/** Batches survive encoding, and nonsense is refused in one way. */
import type { CfsError } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { decodePeerBatch, encodePeerBatch } from "./peer-batch-format.ts";
import type { PeerItem } from "./peers.ts";

const index = fc.integer({ min: 1, max: 2 ** 45 });
const group = fc.integer({ min: 1, max: 70_000 });
const bytes = fc.uint8Array({ maxLength: 60 });
const envelope = { from: fc.integer({ min: 1, max: 4 }), to: fc.integer({ min: 5, max: 9 }), term: index };

const message = fc.oneof(
  fc.record({ type: fc.constant("heartbeat" as const), ...envelope, commit: index, round: index, quiesce: fc.boolean() }),
  fc.record({ type: fc.constant("appendReply" as const), ...envelope, index, rejected: fc.boolean(), hintIndex: index, hintTerm: index }),
  fc
    .record({ ...envelope, prevIndex: index, prevTerm: fc.constant(0), commit: index, data: fc.array(bytes, { maxLength: 4 }) })
    .map(({ data, ...rest }) => ({
      ...rest,
      type: "append" as const,
      entries: data.map((one, at) => ({ term: rest.term, index: rest.prevIndex + 1 + at, kind: 1 as const, data: one })),
    })),
);

const item: fc.Arbitrary<PeerItem> = fc.oneof(
  fc.record({ type: fc.constant("raft" as const), group, message, gate: index, held: index }),
  fc.record({
    type: fc.constant("payloads" as const),
    group,
    payloads: fc.array(fc.record({ index, term: index, bytes }), { maxLength: 3 }),
  }),
  fc.record({ type: fc.constant("trace" as const), group, index, context: fc.uint8Array({ minLength: 24, maxLength: 24 }) }),
  fc.record({ type: fc.constant("state" as const), group, afterIndex: index, index, bytes }),
  fc.record({ type: fc.constant("held" as const), group, replica: index, term: index, index }),
  fc.record({ type: fc.constant("want" as const), group, entries: fc.array(fc.record({ index, term: index }), { maxLength: 3 }) }),
);

/** Views and copies alike. */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString("hex");
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, plain(field)]));
}

test("a batch is read as it was written, and outlasts its frame", () => {
  fc.assert(
    fc.property(fc.array(item, { maxLength: 8 }), (batch) => {
      const frame = Buffer.concat(encodePeerBatch(batch));
      const decoded = decodePeerBatch(frame);
      frame.fill(0xff);
      expect(plain(decoded)).toEqual(plain(batch));
    }),
  );
});

test("large records leave without a copy, and payloads with one", () => {
  const bytes = Buffer.alloc(20_000, "records");
  const batch = [
    { type: "state", group: 2, afterIndex: 1, index: 3, bytes },
    { type: "payloads", group: 2, payloads: [{ index: 4, term: 1, bytes }] },
  ] as const;
  const pieces = encodePeerBatch(batch);
  expect(pieces.map((piece) => piece === bytes)).toEqual([false, true, false]);
  expect(plain(decodePeerBatch(Buffer.concat(pieces)))).toEqual(plain(batch));
});

test("a batch that was cut, changed or made up is CORRUPT or a batch, and nothing else happens", () => {
  let refused = 0;
  fc.assert(
    fc.property(fc.array(item, { maxLength: 4 }), fc.nat(), fc.nat(255), fc.boolean(), (batch, place, value, isCut) => {
      const encoded = Buffer.concat(encodePeerBatch(batch));
      const at = place % encoded.length;
      const input = isCut ? encoded.subarray(0, at) : encoded;
      if (!isCut) input[at] = value;
      try {
        decodePeerBatch(input);
      } catch (reason) {
        expect((reason as CfsError).code).toBe("CORRUPT");
        refused++;
      }
    }),
    { numRuns: 5000 },
  );
  expect(refused).toBeGreaterThan(500);
});
