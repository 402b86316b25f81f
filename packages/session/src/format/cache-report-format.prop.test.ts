import { CfsError } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { decodeClientMessage, encodeClientMessage } from "./session-format.ts";

const figure = fc.maxSafeNat();
const space = { sizeBytes: figure, usedBytes: figure, pinnedBytes: figure };
const reports = fc.record({
  ...space,
  hitBytes: figure,
  missBytes: figure,
  evictionCount: figure,
  damagedCount: figure,
  hasTrouble: fc.boolean(),
});

test("the report of a cache comes back as it was, and a damaged one is read or CORRUPT", () => {
  fc.assert(
    fc.property(reports, fc.nat(), fc.nat(255), (report, at, byte) => {
      const bytes = encodeClientMessage({ type: "cache", report }).slice();
      expect(decodeClientMessage(bytes)).toEqual({ type: "cache", report });
      bytes[1 + (at % (bytes.length - 1))] = byte;
      try {
        decodeClientMessage(bytes);
      } catch (reason) {
        expect(reason instanceof CfsError && reason.code).toBe("CORRUPT");
      }
    }),
  );
});
