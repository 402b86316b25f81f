/** Each format of retention comes back as it was; damage gives a value or CORRUPT. */
import { CfsError } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { decodeCommand, encodeCommand } from "../format/command-format.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { snapshotCodec } from "../snapshots/snapshot-format.ts";
import { keepSettingsCodec, keepSumsCodec, lockedFileCodec, waitingFileCodec } from "./keep-format.ts";
import type { KeepChange, KeepSettings } from "./keep-records.ts";

const [ino, name, time] = [65_537 as InodeNumber, "weekly" as Name, { sec: 1_800_000_000, nsec: 7 }];
const place = { root: ino, path: "/a/\xff" };
const settings: KeepSettings = {
  number: 3,
  defaults: [{ ...place, keepSec: 220_000_000, afterSec: 600 }],
  caches: [{ ...place, ttlSec: 3_600, sizeBytes: 2 ** 41, isRestored: true }],
};
const next = { dueSec: 9, stamp: "1.2 3", sinceSec: 8 };
const changes: KeepChange[] = [
  { kind: "settings", settings },
  { kind: "date", target: ino, untilSec: 2_000_000_000, time },
  { kind: "hold", target: name, isHeld: true, time },
  { kind: "wait", steps: [next, null].map((one) => ({ dueSec: 0, ino, round: 2, next: one })) },
  { kind: "arrive", directory: ino, inos: [ino, ino] },
  { kind: "top", target: ino, use: "cache" },
  { kind: "used", uses: [{ ino, time }] },
];

function sample<Value>({ encode, decode }: Pick<RecordCodec<Value>, "encode" | "decode">, value: Value) {
  return { value: value as unknown, bytes: encode(value), decode: decode as (bytes: Uint8Array) => unknown };
}

const snapshot = { ...place, name, cut: 1, timeMs: 5, isScheduled: true, lock: { untilSec: 6, isHeld: true } };

test.each([
  ...changes.map((change) => sample({ encode: encodeCommand, decode: decodeCommand }, { type: "changeKeep", change })),
  sample(keepSettingsCodec, settings),
  sample(keepSumsCodec, { lockedCount: 3, heldCount: 2, waitingCount: 1 }),
  sample(lockedFileCodec, { wasImmutable: false, isHeld: true }),
  sample(waitingFileCodec, { directory: ino, round: 1, stamp: "1.2 3", sinceSec: 8 }),
  sample(snapshotCodec, snapshot),
])("format %#", ({ value, bytes, decode }) => {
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
  fc.assert(property, { numRuns: 300 });
});
