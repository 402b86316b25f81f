import { randomBytes } from "node:crypto";
import { systemRandom } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { S3Error } from "../http/s3-error.ts";
import { decryptRange, PartCipher, readTrailer } from "./chunks.ts";
import type { EncryptedFile } from "./chunks.ts";
import {
  chunkBytes,
  contentBytes,
  decodeTrailer,
  encodeTrailer,
  magic,
  newSalt,
  ObjectKey,
  openManifest,
  sealManifest,
  storedPartBytes,
  tagBytes,
} from "./encrypted-file.ts";
import type { Manifest, Trailer } from "./encrypted-file.ts";
import { contextHeader, customerPrefix, encryptionHeader, keyHeaders, keyNameHeader, wishOf } from "./encryption-headers.ts";

const [random, master, noise] = [systemRandom(), Buffer.alloc(32, 7), randomBytes(7 * chunkBytes)];
const key = new ObjectKey(master, { keyName: "name", keyId: "id", context: "" }, newSalt(random));

function encrypt(sizes: readonly number[], stepBytes = 50_000): Buffer {
  const output: Buffer[] = [];
  let rest = noise;
  const parts = sizes.map((sizeBytes) => {
    const salt = newSalt(random);
    const cipher = new PartCipher(key.partKey(salt));
    for (let at = 0; at < sizeBytes; at += stepBytes) output.push(...cipher.update(rest.subarray(at, Math.min(sizeBytes, at + stepBytes))));
    output.push(...cipher.end());
    rest = rest.subarray(sizeBytes);
    return { sizeBytes, salt, checksum: null };
  });
  const manifest = sealManifest(key.manifestKey, 0, { isMultipart: true, checksum: null, parts }, random);
  return Buffer.concat([...output, encodeTrailer({ envelope: key.envelope, manifest })]);
}

async function decrypt(bytes: Buffer, from = 0, to?: number, stepBytes = 70_000): Promise<Buffer> {
  const file: EncryptedFile = {
    sizeBytes: bytes.length,
    damage: () => new Error("damaged"),
    async *pieces(start, lengthBytes) {
      for (let at = start; at < start + lengthBytes; at += stepBytes) {
        const piece = Buffer.from(bytes.subarray(at, Math.min(start + lengthBytes, at + stepBytes)));
        yield { lengthBytes: piece.length, parts: [piece.subarray(0, 5), piece.subarray(5)], release: () => void piece.fill(0) };
      }
    },
  };
  const trailer = decodeTrailer((await readTrailer(file)) ?? Buffer.alloc(0));
  const opened = trailer && ObjectKey.open(master, trailer.envelope);
  const manifest = opened && openManifest(opened.manifestKey, 0, trailer.manifest);
  if (!manifest) throw file.damage();
  const range = { offsetBytes: from, lengthBytes: (to ?? contentBytes(manifest)) - from };
  return Buffer.concat(await Array.fromAsync(decryptRange(file, opened, manifest, range)));
}

test("any range comes back, however parts, writes and reads are cut", async () => {
  const size = fc.oneof(fc.nat(2 * chunkBytes), fc.constantFrom(0, 1, chunkBytes - 1, chunkBytes, chunkBytes + 1, 2 * chunkBytes));
  const step = fc.integer({ min: 9_000, max: 200_000 });
  await fc.assert(
    fc.asyncProperty(fc.array(size, { maxLength: 3 }), size, size, step, step, async (sizes, before, after, written, read) => {
      const total = sizes.reduce((sum, one) => sum + one, 0);
      const from = before % (total + 1);
      const to = total - (after % (total - from + 1));
      expect((await decrypt(encrypt(sizes, written), from, to, read)).equals(noise.subarray(from, to))).toBe(true);
    }),
  );
});

test("no changed byte gives other content", async () => {
  const bytes = encrypt([20, 20]);
  for (let at = 0; at < bytes.length; at++) {
    const changed = Buffer.from(bytes).fill(bytes.readUInt8(at) ^ 1, at, at + 1);
    const result = await decrypt(changed).then((content) => content.toString("hex"), String);
    expect(["Error: damaged", noise.toString("hex", 0, 40)]).toContain(result);
  }
});

test("chunks and parts cannot change places, or go missing", async () => {
  const bytes = encrypt([2 * chunkBytes, 2 * chunkBytes]);
  const [chunk, part] = [chunkBytes + tagBytes, storedPartBytes(2 * chunkBytes)];
  const copied = (to: number, from: number, count: number): Buffer => Buffer.from(bytes).copyWithin(to, from, from + count);
  for (const changed of [
    copied(magic.length, magic.length + chunk, chunk),
    copied(0, part, part),
    bytes.subarray(part),
    bytes.subarray(0, -1),
  ])
    await expect(decrypt(changed)).rejects.toThrow("damaged");
});

test("a trailer of 10,000 parts fits", async () => {
  const part = { sizeBytes: 5 * 2 ** 30, salt: newSalt(random), checksum: master.toString("base64") };
  const manifest = { isMultipart: true, checksum: null, parts: Array.from({ length: 10_000 }, () => part) };
  const trailer = encodeTrailer({ envelope: key.envelope, manifest: sealManifest(key.manifestKey, 0, manifest, random) });
  expect(await decrypt(trailer, 0, 0)).toHaveLength(0);
});

test("a file of format 1 stays readable", async () => {
  const stored = [
    "Y2ZzIGVuY3J5cHRlZCAxCpMpJcA2ilXW8V/CqA4czYofYgA0oXsiZW52ZWxvcGUiOnsia2V5TmFtZSI6Im5hbWUiLCJrZXlJZCI6ImlkIiwiY2",
    "9udGV4dCI6IiIsInNhbHQiOiJzIiwiY2hlY2siOiIxNDc0ODNkNmVjZjIxODE3YjhmNmQ5OWYyY2M2MzNmNTNiOWIyNzhkMGY5YmM5NTFmZTZk",
    "Mzc1MzdmYWUzOTI3In0sIm1hbmlmZXN0IjoiQUFBQUFBQUFBQUFBQUFBQWdvdUs5UXVWWGdxdml6WWFkQ0VLSWtvUmg0cElybStWWlhWbms5WU",
    "lwbjB3dVZ0Wmc5Znh1RXRFUEV1V2xpZTE1WWNXa1JVcEd3WkZzbkZzYWxkNU1TT0JaNnppTXdvR0pRRXlacWQraFB4R09XMC9GZjBvclBmQllY",
    "TVkvQVZPZlE5azFSck56N3VxWWc9PSJ9AAABPWNmcyBlbmNyeXB0ZWQgMQo=",
  ];
  expect(String(await decrypt(Buffer.from(stored.join(""), "base64")))).toBe("hello");
});

test("odd trailers and manifests are refused", () => {
  fc.assert(
    fc.property(fc.jsonValue({ maxDepth: 2 }), (odd) => {
      for (const trailer of [odd, { envelope: odd, manifest: "" }, { envelope: { ...key.envelope, check: odd }, manifest: "" }])
        expect(decodeTrailer(encodeTrailer(trailer as unknown as Trailer))).toBeNull();
      for (const manifest of [odd, { isMultipart: true, checksum: odd, parts: [odd] }, { isMultipart: true, checksum: null, parts: [odd] }])
        expect(openManifest(key.manifestKey, 0, sealManifest(key.manifestKey, 0, manifest as unknown as Manifest, random))).toBeNull();
    }),
  );
});

test("headers about encryption give a wish or an error, and are never ignored", () => {
  const name = fc.constantFrom(encryptionHeader, keyNameHeader, contextHeader, ...keyHeaders(customerPrefix));
  const json = fc.json({ maxDepth: 1 }).map((text) => Buffer.from(text).toString("base64"));
  const value = fc.oneof(fc.constantFrom("AES256", "aws:kms", master.toString("base64")), fc.string({ minLength: 1 }), json);
  fc.assert(
    fc.property(fc.array(fc.tuple(name, value), { minLength: 1, maxLength: 3 }), (pairs) => {
      let isHandled: boolean;
      try {
        isHandled = wishOf({ headers: new Map(pairs), isSecure: true, sourceAddress: "" }) !== null;
      } catch (reason) {
        isHandled = reason instanceof S3Error && !reason.message.includes(master.toString("base64"));
      }
      expect(isHandled).toBe(true);
    }),
    { numRuns: 500 },
  );
});

test("the key of a client needs HTTPS, unless it comes from this machine", () => {
  const request = { headers: new Map([[`${customerPrefix}algorithm`, "AES256"]]), isSecure: false, sourceAddress: "192.0.2.1" };
  expect(() => wishOf(request)).toThrow("needs HTTPS");
  for (const other of [
    { isSecure: true },
    { sourceAddress: "::1" },
    { headers: new Map(request.headers).set("x-forwarded-proto", "https") },
  ])
    expect(() => wishOf({ ...request, ...other })).toThrow("must be 32 bytes");
});
