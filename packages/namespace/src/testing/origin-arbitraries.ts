/** Random records and commands of origins, over the whole range of their formats. */
import fc from "fast-check";
import type { Arbitrary } from "fast-check";
import { noOriginSums } from "../origins/origin-records.ts";
import { clientIds, inodeNumbers, names, newSegments, sources } from "./arbitraries.ts";

const safe = fc.maxSafeNat();
const time = fc.record({ sec: fc.integer(), nsec: fc.nat(999_999_999) });
const range = { ino: inodeNumbers, offsetBytes: safe, lengthBytes: safe };

export const marks: Arbitrary<object> = fc.record({ id: safe, key: names, etag: names, serial: safe });
export const fills: Arbitrary<object> = fc.array(fc.record(range));
export const skipped: Arbitrary<object> = fc.record({ count: safe, keys: fc.array(names) });
export const sums: Arbitrary<object> = fc.record(Object.fromEntries(Object.keys(noOriginSums).map((name) => [name, safe])));

const waiting = fc.option(fc.record({ firstSerial: safe, lastSerial: safe, firstMs: safe, lastMs: safe }));
const imported = fc.record({ name: names, ino: inodeNumbers, sizeBytes: safe, mtime: time, etag: names });
const unsent = { waiting, etag: names, sizeBytes: safe, heldKey: names };
const move = fc.record({ serial: safe, innerSerial: safe, depth: safe, oldKey: names });
export const unsentInodes: Arbitrary<object> = fc.oneof(fc.record(unsent), fc.record({ ...unsent, move }));
export const ownKeys: Arbitrary<object> = fc.record({
  etag: names,
  gone: waiting,
  holder: safe,
  holdCount: safe,
  token: names,
  uploadId: names,
  isAsked: fc.boolean(),
});

const [ino, key] = [inodeNumbers, names];
const steps = fc.oneof(
  fc.record({ kind: fc.constant("claim"), ino }),
  fc.record({ kind: fc.constant("release"), inos: fc.array(ino), time }),
  fc.record({ kind: fc.constant("begin"), ino, key, token: names, uploadId: names }),
  fc.record({ kind: fc.constant("learn"), key, etag: names, isAsked: fc.boolean() }),
  fc.record({ kind: fc.constant("doubt"), key, etag: names, untilMs: safe }),
  fc.record({ kind: fc.constant("sent"), ino, key, etag: names, serial: safe, time }),
  fc.record({ kind: fc.constant("forget"), keys: fc.array(key), serial: safe }),
  fc.record({ kind: fc.constant("follow"), directory: ino, names: fc.array(names), isLast: fc.boolean() }),
  fc.record({
    kind: fc.constant("conflict"),
    directory: ino,
    ino,
    key,
    folder: ino,
    winner: fc.option(imported),
    uid: fc.nat(),
    gid: fc.nat(),
    time,
  }),
  fc.record({ kind: fc.constant("freeze"), ino, copy: ino, offsetBytes: safe, time }),
  fc.record({ kind: fc.constant("thaw"), copy: ino }),
);

const changes = fc.oneof(
  fc.record({ kind: fc.constant("settings"), settings: fc.option(fc.uint8Array()) }),
  fc.record({ kind: fc.constant("numbers"), count: safe }),
  fc.record({ kind: fc.constant("top"), directory: inodeNumbers, mark: fc.option(marks) }),
  fc.record({ kind: fc.constant("top"), directory: inodeNumbers, mark: marks, hasWriteBack: fc.constant(true) }),
  fc.record({ kind: fc.constant("step"), id: safe, step: steps }),
  fc.record({
    kind: fc.constant("files"),
    directory: inodeNumbers,
    removed: fc.array(fc.record({ name: names, ino: inodeNumbers, heir: fc.option(clientIds) })),
    added: fc.array(imported),
    uid: fc.nat(),
    gid: fc.nat(),
    time,
  }),
  fc.record({ kind: fc.constant("listed"), directory: inodeNumbers, skipped: fc.option(skipped) }),
  fc.record({
    kind: fc.constant("fill"),
    id: safe,
    segment: newSegments,
    pieces: fc.array(fc.record({ ...range, source: sources, serial: safe })),
  }),
  fc.record({ kind: fc.constant("evict"), id: safe, ranges: fills, fills: fc.array(safe) }),
);

export const commands: Arbitrary<object> = fc.record({ type: fc.constant("changeOrigin"), change: changes });
