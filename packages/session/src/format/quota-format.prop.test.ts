/** Requests about quotas come back as they were sent, and other bytes give a request or CORRUPT. */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import { accountKinds } from "@cfs/namespace";
import fc from "fast-check";
import { expect, test } from "vitest";
import { readQuotaRequest, writeQuotaRequest } from "./quota-format.ts";
import type { QuotaRequest } from "./quota-format.ts";

const safe = fc.maxSafeNat();
const account = { kind: fc.constantFrom(...accountKinds), id: safe };
const amounts = fc.record({ bytes: safe, inodes: safe });
const wishes = fc.array(fc.record({ ...account, need: amounts, pending: amounts, left: amounts, wantsMore: fc.boolean() }));
const requests = fc.oneof(
  fc.record({ kind: fc.constant("place"), ino: safe, offsetBytes: fc.nat(), lengthBytes: fc.nat() }),
  fc.record({ kind: fc.constant("credit"), wishes }),
  fc.record({ kind: fc.constant("quotas"), accounts: fc.array(fc.record(account)) }),
) as fc.Arbitrary<QuotaRequest>;

test("a request comes back as it was, and a damaged one is read or is CORRUPT", () => {
  const property = fc.property(requests, fc.nat(), fc.nat(255), (request, at, value) => {
    const writer = new ByteWriter(64);
    writeQuotaRequest(writer, request);
    const bytes = Uint8Array.from(writer.take());
    expect(readQuotaRequest(new ByteReader(bytes, "request"), request.kind)).toEqual(request);
    bytes[at % bytes.length] = value;
    let code = "CORRUPT";
    try {
      readQuotaRequest(new ByteReader(bytes, "request"), request.kind);
    } catch (reason) {
      code = reason instanceof CfsError ? reason.code : String(reason);
    }
    expect(code).toBe("CORRUPT");
  });
  fc.assert(property);
});
