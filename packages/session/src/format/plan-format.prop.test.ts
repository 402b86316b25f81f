import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { decodePlan, decodePlannedFiles, encodePlan, encodePlannedFiles } from "./plan-format.ts";
import type { PlannedPlace, PlanPiece } from "./plan-format.ts";

const count = fc.maxSafeNat();
const bytes = (minLength: number) => fc.uint8Array({ minLength, maxLength: 40 }).map((drawn) => Buffer.from(drawn));
const place = { drive: count, address: fc.string(), ticket: bytes(0) };
const part = fc.record({ firstBlock: count, checksums: bytes(1) });

function piecesWith(places: fc.Arbitrary<PlannedPlace>): fc.Arbitrary<PlanPiece[]> {
  const segment = fc
    .record({ id: count, generation: count, fragmentBytes: count, places: fc.array(places, { minLength: 1, maxLength: 3 }) })
    .map((drawn) => ({ ...drawn, k: 1, m: drawn.places.length - 1 }));
  const stored = { lengthBytes: count, segment, storedOffsetBytes: count };
  const packed = { storedBytes: count, rawBytes: count, rawOffsetBytes: count, codec: fc.nat(255) };
  const piece = fc.oneof(
    fc.record({ kind: fc.constant("server" as const), lengthBytes: count }),
    fc.record({ kind: fc.constant("plain" as const), ...stored }),
    fc.record({ kind: fc.constant("packed" as const), ...stored, ...packed }),
  );
  return fc.array(piece, { maxLength: 3 });
}

const plans = piecesWith(fc.record(place));
const pieces = piecesWith(fc.oneof(fc.record(place), fc.record({ ...place, part })));
const files = fc.array(fc.record({ ino: count as fc.Arbitrary<InodeNumber>, pieces }), { maxLength: 3 });

test("plans come back as they were, also where files share their segments", () => {
  fc.assert(
    fc.property(plans, files, (plan, some) => {
      expect(decodePlan(encodePlan(plan))).toEqual(plan);
      expect(decodePlannedFiles(encodePlannedFiles([...some, ...some]))).toEqual([...some, ...some]);
    }),
  );
});

test("damaged plans give other plans or CORRUPT", () => {
  const check = (encoded: Uint8Array, decode: (body: Uint8Array) => unknown, at: number, byte: number): void => {
    expect(() => decode(encoded.subarray(0, at % encoded.length))).toThrow(/^CORRUPT/);
    try {
      decode(encoded.with(at % encoded.length, byte));
    } catch (reason) {
      expect(reason instanceof CfsError && reason.code).toBe("CORRUPT");
    }
  };
  fc.assert(fc.property(plans, fc.nat(), fc.nat(255), (plan, ...damage) => check(encodePlan(plan), decodePlan, ...damage)));
  fc.assert(fc.property(files, fc.nat(), fc.nat(255), (some, ...damage) => check(encodePlannedFiles(some), decodePlannedFiles, ...damage)));
});
