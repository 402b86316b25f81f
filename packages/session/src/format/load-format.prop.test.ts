import { CfsError, loadRowsMax, noLoad } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { decodeClientMessage, encodeClientMessage } from "./session-format.ts";

const counts = { operations: fc.maxSafeNat(), readBytes: fc.maxSafeNat(), writtenBytes: fc.maxSafeNat() };
const rows = fc.array(fc.record({ uid: fc.nat(2 ** 32 - 1), ino: fc.maxSafeNat(), ...counts }), { maxLength: loadRowsMax });
const reports = fc.record({ elapsedMs: fc.nat(), total: fc.record(counts), users: rows, directories: rows, strays: rows, files: rows });

test("a report comes back as it was, and a damaged one is read or CORRUPT", () => {
  fc.assert(
    fc.property(reports, fc.nat(), fc.nat(255), (report, at, byte) => {
      const bytes = encodeClientMessage({ type: "load", report }).slice();
      expect(decodeClientMessage(bytes)).toEqual({ type: "load", report });
      bytes[1 + (at % (bytes.length - 1))] = byte;
      try {
        decodeClientMessage(bytes);
      } catch (reason) {
        expect(reason instanceof CfsError && reason.code).toBe("CORRUPT");
      }
    }),
  );
});

test("a list that is too long is rejected", () => {
  const users = Array.from({ length: loadRowsMax + 1 }, () => ({ uid: 0, ino: 0, ...noLoad.total }));
  expect(() => decodeClientMessage(encodeClientMessage({ type: "load", report: { ...noLoad, users } }))).toThrow("the limit is 32");
});
