/** Chunked bodies: the examples of AWS's documentation, cut anywhere, and damaged in any way. */
import { crc32 } from "node:zlib";
import fc from "fast-check";
import { expect, test } from "vitest";
import { parseCredential, Signer } from "../auth/signer.ts";
import { bodyClaimsOf } from "./body-claims.ts";
import { checksumAlgorithms, combinedCrc, isCrc, startChecksum } from "./checksums.ts";
import { S3Error } from "./s3-error.ts";
import { VerifiedBody } from "./verified-body.ts";

const runs = { seed: 35, numRuns: 300 };
const signer = new Signer(
  { secretKey: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", caller: () => Promise.reject(new Error("not needed")) },
  parseCredential("EXAMPLE/20130524/us-east-1/s3/aws4_request", "20130524T000000Z", "InvalidArgument"),
);

interface Example {
  readonly headers: Readonly<Record<string, string>>;
  readonly signature: string;
  readonly wire: string;
  readonly data: string;
}

function signedExample(form: string, [signature = "", ...chunks]: readonly string[], trailer: string): Example {
  const frames = [65_536, 1024, 0].map((size, at) => `${size.toString(16)};chunk-signature=${chunks[at]}\r\n${"a".repeat(size)}`);
  const announced = trailer === "" ? {} : { "x-amz-trailer": "x-amz-checksum-crc32c" };
  const headers = { "x-amz-content-sha256": form, "x-amz-decoded-content-length": "66560", ...announced };
  return { headers, signature, wire: `${frames.join("\r\n")}${trailer}\r\n`, data: "a".repeat(66_560) };
}

const signed = signedExample(
  "STREAMING-AWS4-HMAC-SHA256-PAYLOAD",
  [
    "4f232c4386841ef735655705268965c44a0e4690baa4adea153f7db9fa80a0a9",
    "ad80c730a21e5b8d04586a2213dd63b9a0e99e0e2307b0ade35a65485a288648",
    "0055627c9e194cb4542bae2aa5492e3c1575bbb81b612b7d234b86a503ef5497",
    "b6c6ea8a5354eaf15b3cb7646744f4275b71ea724fed81ceb9323e279d449df9",
  ],
  "",
);
const trailed = signedExample(
  "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER",
  [
    "106e2a8a18243abcf37539882f36619c00e2dfc72633413f02d3b74544bfeb8e",
    "b474d8862b1487a5145d686f57f013e54db672cee1c953b3010fb58501ef5aa2",
    "1c1344b170168f8e65b41376b44b20fe354e373826ccbbe2c1d40a8cae51e5c7",
    "2ca2aba2005185cf7159c6277faf83795951dd77a3a99e6e65d5c9f85863f992",
  ],
  "x-amz-checksum-crc32c:sOO8/Q==\r\nx-amz-trailer-signature:d81f82fc3505edab99d459891051a732e8730629a2e4a59689829ca17fe2e435\r\n",
);
const crc = Buffer.from(crc32("one\r\n0\r\ntwo").toString(16).padStart(8, "0"), "hex").toString("base64");
const unsigned: Example = {
  headers: { "x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER", "x-amz-trailer": "x-amz-checksum-crc32" },
  signature: "",
  wire: `3\r\none\r\n8\r\n\r\n0\r\ntwo\r\n0\r\nx-amz-checksum-crc32:${crc}\r\n\r\n`,
  data: "one\r\n0\r\ntwo",
};
const bare: Example = {
  ...unsigned,
  headers: { "x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER" },
  wire: "0\r\n\r\n",
  data: "",
};

/** "whole", "wrong data" or the code of the error. */
async function outcomeOf({ headers, signature, wire, data }: Example, cuts: readonly number[] = []): Promise<string> {
  const places = [0, ...cuts.map((cut) => cut % (wire.length + 1)).toSorted((left, right) => left - right)];
  const pieces = places.map((place, at) => Buffer.from(wire.slice(place, places[at + 1]), "latin1"));
  try {
    const claims = bodyClaimsOf("PutObject", new Map(Object.entries(headers)), { signer, signature });
    const bytes = await new VerifiedBody({ next: () => pieces.shift() ?? null, hold() {} }, claims).bytes();
    return bytes.toString("latin1") === data ? "whole" : "wrong data";
  } catch (reason) {
    if (reason instanceof S3Error) return reason.code;
    throw reason;
  }
}

/** Places in and around the framing of the examples. */
const place = fc.oneof(fc.nat(100), fc.integer({ min: 65_600, max: 65_730 }), fc.integer({ min: 66_720, max: 66_950 }));

test("every form is decoded, wherever the network cuts it", async () => {
  const example = fc.constantFrom(signed, trailed, unsigned, bare, { ...trailed, wire: trailed.wire.replace("==\r\n", "==\n\r\n") });
  await fc.assert(
    fc.asyncProperty(example, fc.array(place), async (each, cuts) => {
      expect(await outcomeOf(each, cuts)).toBe("whole");
    }),
    runs,
  );
});

test("no damage gives other data, or an error that is not of S3", async () => {
  const inserted = fc.string({ unit: fc.constantFrom("\r", "\n", "0", "f", "a", ";", ":", "\u00ff"), maxLength: 4 });
  const removed = fc.oneof(fc.nat(3), fc.nat(70_000));
  await fc.assert(
    fc.asyncProperty(fc.constantFrom(signed, trailed, unsigned), place, removed, inserted, async (each, anyPlace, count, text) => {
      const at = anyPlace % each.wire.length;
      expect(await outcomeOf({ ...each, wire: each.wire.slice(0, at) + text + each.wire.slice(at + count) })).not.toBe("wrong data");
    }),
    { ...runs, numRuns: 1000 },
  );
});

test.for<[string, Example]>([
  ["SignatureDoesNotMatch", { ...signed, wire: signed.wire.replace("aaaa", "aaab") }],
  ["SignatureDoesNotMatch", { ...signed, signature: trailed.signature }],
  ["SignatureDoesNotMatch", { ...trailed, wire: trailed.wire.replace("sOO8", "sOO9") }],
  ["InvalidRequest", { ...signed, wire: signed.wire.replaceAll(/;chunk-signature=\w+/g, "") }],
  ["IncompleteBody", { ...signed, wire: signed.wire.slice(0, signed.wire.lastIndexOf("0;chunk")) }],
  ["IncompleteBody", { ...signed, headers: { ...signed.headers, "x-amz-decoded-content-length": "66561" } }],
  ["IncompleteBody", { ...signed, headers: { ...signed.headers, "x-amz-decoded-content-length": "66559" } }],
  ["MalformedTrailerError", { ...trailed, wire: trailed.wire.replace(/x-amz-trailer-signature.*/, "") }],
  ["MalformedTrailerError", { ...unsigned, wire: unsigned.wire.replace(/x-amz.*/, "") }],
  ["BadDigest", { ...unsigned, wire: unsigned.wire.replace("two", "six") }],
  ["InvalidRequest", { ...unsigned, wire: "0".repeat(200) }],
])("%s: case %#", async ([code, example]) => {
  expect(await outcomeOf(example)).toBe(code);
});

test.for(checksumAlgorithms.filter(isCrc))("the %s of parts combines into that of the whole", (algorithm) => {
  const sumOf = (bytes: Uint8Array): string => {
    const running = startChecksum(algorithm);
    running.update(bytes);
    return running.digest().toString("base64");
  };
  fc.assert(
    fc.property(fc.array(fc.uint8Array({ maxLength: 3000, size: "max" }), { maxLength: 4 }), (parts) => {
      const sums = parts.map((bytes) => ({ value: sumOf(bytes), sizeBytes: bytes.length }));
      expect(combinedCrc(algorithm, sums)).toBe(sumOf(Buffer.concat(parts)));
    }),
    { ...runs, numRuns: 20 },
  );
});
