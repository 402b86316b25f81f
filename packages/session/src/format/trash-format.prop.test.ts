import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { decodeTrashPage, encodeTrashPage, readTrashQuery, writeTrashQuery } from "./trash-format.ts";

const id = { parent: 65_536 as InodeNumber, timeUs: 2 ** 52, ino: 7 as InodeNumber, name: "\xff" as Name };
const numbers = { uid: 1, removerUid: 2, sizeBytes: 3, heldBytes: 4, expiresMs: 5 };
const page = {
  entries: [{ ...id, ...numbers, kind: "symlink", path: "/a/\xff", isParentLive: true }],
  leftCount: 6,
  isUnset: true,
  next: id,
} as const;
const query = { action: "empty", caller: { uid: 1, gid: 2, groups: [3] }, path: "/a", parent: 0, after: id } as const;
const writer = new ByteWriter(64);
writeTrashQuery(writer, query);

test.each([
  { value: page, bytes: encodeTrashPage(page), decode: decodeTrashPage },
  { value: query, bytes: writer.take(), decode: (bytes: Uint8Array) => readTrashQuery(new ByteReader(bytes, "query")) },
])("a message comes back as it was, and a damaged one gives a message or CORRUPT", ({ value, bytes, decode }) => {
  expect(decode(bytes)).toEqual(value);
  const endOf = (damaged: Uint8Array): unknown => {
    try {
      return typeof decode(damaged);
    } catch (reason) {
      return reason instanceof CfsError ? reason.code : reason;
    }
  };
  const property = fc.property(fc.nat(bytes.length - 1), fc.nat(255), (at, byte) => {
    expect(["object", "CORRUPT"]).toContain(endOf(bytes.with(at, byte)));
    expect(endOf(bytes.subarray(0, at))).toBe("CORRUPT");
  });
  fc.assert(property, { numRuns: 500 });
});
