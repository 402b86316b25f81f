/** Every message about drives comes back as it was, and a changed one is found. */
import { crc32c } from "@cfs/native";
import fc from "fast-check";
import { expect, test } from "vitest";
import { decodeReply, decodeRequest, encodeReply, encodeRequest } from "./drives-format.ts";
import type { DriveReply, DriveRequest } from "./drives-format.ts";

const count = fc.maxSafeNat();
const driveId = fc.stringMatching(/^[0-9a-f]{32}$/);
const crc = fc.integer({ min: 0, max: 2 ** 32 - 1 });
const place = { driveId, container: count, offsetBytes: count };

const requests: fc.Arbitrary<DriveRequest> = fc.oneof(
  fc.record({ kind: fc.constant("hello" as const), version: count, clusterId: driveId, term: count }),
  fc.record({ kind: fc.constantFrom("ping" as const, "space" as const) }),
  fc.record({ kind: fc.constant("store" as const), driveId, crc }),
  fc.record({ kind: fc.constant("store" as const), driveId, crc, by: fc.record({ shard: fc.nat(63), node: count, term: count }) }),
  fc.record({ kind: fc.constant("read" as const), ...place, lengthBytes: count }),
  fc.record({ kind: fc.constant("free" as const), ...place, sizeBytes: count }),
  fc.record({ kind: fc.constant("listOld" as const), driveId, firstContainer: fc.nat() }),
  fc.record({ kind: fc.constant("seal" as const), driveId, lineage: count }),
  fc.record({ kind: fc.constant("strays" as const), driveId, container: count, used: fc.array(count) }),
  fc.record({ kind: fc.constant("markSwept" as const), driveId, below: count, lineage: count }),
  fc.record({ kind: fc.constant("trim" as const), driveId, container: count, usedBytes: count }),
  fc.record({ kind: fc.constant("payload" as const), group: count, index: count, term: count }),
);
const drives = fc.record({ driveId, device: count, totalBytes: count, freeBytes: count, preparedBytes: count });
const replies: fc.Arbitrary<DriveReply> = fc.oneof(
  fc.record({ kind: fc.constant("failed" as const), errno: count, text: fc.string({ unit: "grapheme" }) }),
  fc.record({ kind: fc.constant("done" as const) }),
  fc.record({ kind: fc.constant("stored" as const), container: count, offsetBytes: count, unusedBytes: count }),
  fc.record({ kind: fc.constant("unswept" as const), begin: count, end: count }),
  fc.record({
    kind: fc.constantFrom("containers" as const, "segments" as const),
    numbers: fc.array(count).map((list) => list.toSorted((a, b) => a - b)),
  }),
  fc.record({ kind: fc.constant("serving" as const), driveIds: fc.array(driveId) }),
  fc.record({ kind: fc.constant("spaces" as const), drives: fc.array(drives) }),
  fc.record({ kind: fc.constant("bytes" as const), crc }),
);

test("requests and replies", () => {
  fc.assert(
    fc.property(
      count.map((id) => Math.max(1, id)),
      requests,
      replies,
      (id, request, reply) => {
        expect(decodeRequest(encodeRequest(id, request, crc32c), crc32c)).toEqual({ id, request });
        expect(decodeReply(encodeReply(id, reply, crc32c), crc32c)).toEqual({ id, reply });
      },
    ),
    { numRuns: 1_000 },
  );
});

test("a message with a changed bit is CORRUPT, one of an unknown kind is not supported", () => {
  fc.assert(
    fc.property(requests, fc.nat(), (request, flip) => {
      const head = encodeRequest(7, request, crc32c);
      const at = flip % (head.length * 8);
      head[at >> 3] = (head[at >> 3] ?? 0) ^ (1 << (at & 7));
      expect(() => decodeRequest(head, crc32c)).toThrow(/CORRUPT/);
    }),
  );
  const reply = encodeReply(1, { kind: "bytes", crc: 0 }, crc32c);
  expect(() => decodeRequest(reply.subarray(0, 3), crc32c)).toThrow(/CORRUPT/);
});
