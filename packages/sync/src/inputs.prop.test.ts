import { Readable } from "node:stream";
import { CfsError, UsageError } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { decodeMetadata, encodeMetadata } from "./bucket/object-metadata.ts";
import { parseExclusions } from "./exclusions.ts";
import { blocksOf, withoutZeros } from "./pieces.ts";

test("each pattern works or is refused", () => {
  fc.assert(
    fc.property(fc.string({ unit: fc.constantFrom(..."*?[]!-\\/az.(".split("")) }), (pattern) => {
      try {
        parseExclusions([pattern])("a/z", true);
      } catch (reason) {
        expect(reason).toBeInstanceOf(UsageError);
      }
    }),
    { numRuns: 2000 },
  );
});

test("metadata comes back, and damaged metadata is no defect", () => {
  const metadata = {
    mode: 0o100640,
    uid: 7,
    gid: 70_000,
    rdev: 0,
    mtimeSec: -5,
    mtimeNsec: 9,
    linkId: "3",
    xattrs: new Map([["user.a", "\0\xff"]]),
  };
  expect(decodeMetadata(encodeMetadata(metadata))).toEqual(metadata);
  fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(32), fc.nat(255))), (changes) => {
      const bytes = Buffer.from(encodeMetadata(metadata), "base64");
      for (const [at, value] of changes) bytes[at] = value;
      try {
        encodeMetadata(decodeMetadata(bytes.toString("base64")));
      } catch (reason) {
        expect(reason).toBeInstanceOf(CfsError);
      }
    }),
    { numRuns: 2000 },
  );
});

test("blocks bring back the zeros that were left out", async () => {
  await fc.assert(
    fc.asyncProperty(fc.array(fc.tuple(fc.nat(1), fc.nat(10_000))), fc.integer({ min: 500, max: 20_000 }), async (runs, blockBytes) => {
      const bytes = Buffer.concat(runs.map(([value, length]) => Buffer.alloc(length, value)));
      const blocks: Uint8Array[] = [];
      const pieces = Readable.from(withoutZeros({ offsetBytes: 0, bytes }));
      for await (const block of blocksOf(pieces, 0, bytes.length, blockBytes)) blocks.push(block.bytes);
      expect(Buffer.concat(blocks).equals(bytes)).toBe(true);
    }),
  );
});
