import { deflateRawSync } from "node:zlib";
import { expect, test } from "vitest";
import { seededRandom } from "../device/seeded-random.ts";
import { decodeKeys, encodeKeys } from "./noted-keys.ts";

const random = seededRandom(1);
const someBytes = (): Buffer => Buffer.from(random.bytes(new Uint8Array(Math.floor(random.next() * 40))));

test.each([0, 1, 500])("%i keys come back whole, or as their stems", (count) => {
  const writes = Array.from({ length: count }, () => ({ key: someBytes().toString("latin1") }));
  expect(decodeKeys(encodeKeys(writes, () => 20))).toEqual(writes.map(({ key }) => ({ key: key.slice(0, 20), isStem: key.length > 20 })));
});

test("any bytes are keys or CORRUPT", async () => {
  const results = await Promise.allSettled(
    Array.from({ length: 200 }, async (_, at) => decodeKeys(at % 2 ? someBytes() : deflateRawSync(someBytes()))),
  );
  expect(new Set(results.flatMap((one) => (one.status === "rejected" ? (one.reason as { code: string }).code : [])))).toEqual(
    new Set(["CORRUPT"]),
  );
});
