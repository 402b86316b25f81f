/** Random records and commands of origins, over the whole range of their formats. */
import fc from "fast-check";
import type { Arbitrary } from "fast-check";
import { clientIds, inodeNumbers, names, newSegments, sources } from "./arbitraries.ts";

const safe = fc.maxSafeNat();
const time = fc.record({ sec: fc.integer(), nsec: fc.nat(999_999_999) });
const range = { ino: inodeNumbers, offsetBytes: safe, lengthBytes: safe };

export const marks: Arbitrary<object> = fc.record({ id: safe, key: names, etag: names });
export const fills: Arbitrary<object> = fc.array(fc.record(range));
export const skipped: Arbitrary<object> = fc.record({ count: safe, keys: fc.array(names) });
export const sums: Arbitrary<object> = fc.record({
  fileCount: safe,
  sizeBytes: safe,
  cachedBytes: safe,
  queuedBytes: safe,
  skippedCount: safe,
});

const changes = fc.oneof(
  fc.record({ kind: fc.constant("settings"), settings: fc.option(fc.uint8Array()) }),
  fc.record({ kind: fc.constant("numbers"), count: safe }),
  fc.record({ kind: fc.constant("top"), directory: inodeNumbers, mark: fc.option(marks) }),
  fc.record({
    kind: fc.constant("files"),
    directory: inodeNumbers,
    removed: fc.array(fc.record({ name: names, ino: inodeNumbers, heir: fc.option(clientIds) })),
    added: fc.array(fc.record({ name: names, ino: inodeNumbers, sizeBytes: safe, mtime: time, etag: names })),
    uid: fc.nat(),
    gid: fc.nat(),
    time,
  }),
  fc.record({ kind: fc.constant("listed"), directory: inodeNumbers, skipped: fc.option(skipped) }),
  fc.record({ kind: fc.constant("fill"), id: safe, segment: newSegments, pieces: fc.array(fc.record({ ...range, source: sources })) }),
  fc.record({ kind: fc.constant("evict"), id: safe, ranges: fills, fills: fc.array(safe) }),
);

export const commands: Arbitrary<object> = fc.record({ type: fc.constant("changeOrigin"), change: changes });
