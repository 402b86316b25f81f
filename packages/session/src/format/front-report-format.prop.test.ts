import { CfsError } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { decodeClientMessage, encodeClientMessage } from "./session-format.ts";

const hosts = fc.record({
  coreCount: fc.nat(),
  cpuShare: fc.nat(1000).map((count) => count / 1000),
  memoryBytes: fc.maxSafeNat(),
  memoryUsedBytes: fc.maxSafeNat(),
  load: fc.nat().map((count) => count / 100),
});
const gateways = fc.record({
  kind: fc.constantFrom("s3", "nfs", "smb", "nbd"),
  address: fc.string(),
  serves: fc.array(fc.string({ unit: "grapheme" })),
  servedCount: fc.nat(),
});

test("the report of a front end comes back as it was, and a damaged one is read or CORRUPT", () => {
  fc.assert(
    fc.property(fc.record({ host: fc.option(hosts), gateway: fc.option(gateways) }), fc.nat(), fc.nat(255), (report, at, byte) => {
      const bytes = encodeClientMessage({ type: "front", report }).slice();
      expect(decodeClientMessage(bytes)).toEqual({ type: "front", report });
      bytes[1 + (at % (bytes.length - 1))] = byte;
      try {
        decodeClientMessage(bytes);
      } catch (reason) {
        expect(reason instanceof CfsError && reason.code).toBe("CORRUPT");
      }
    }),
  );
});

test.each([1, 16, 4_000])("thousands of names of %i characters fit into the head of a frame", (length) => {
  const gateway = { kind: "nfs", address: "", serves: Array.from({ length: 5_000 }, () => "€".repeat(length)) } as const;
  const bytes = encodeClientMessage({ type: "front", report: { host: null, gateway } });
  expect(bytes.length).toBeLessThan(60 << 10);
  expect(decodeClientMessage(bytes)).toMatchObject({ report: { gateway: { servedCount: 5_000 } } });
});
