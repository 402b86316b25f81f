/** Random records and commands of snapshots, over the whole range of their formats. */
import fc from "fast-check";
import type { Arbitrary } from "fast-check";
import { cutMax } from "../format/keys.ts";
import type { CopyRange } from "../commands.ts";
import type { ChangeSnapshots, Cuts, Schedule, Snapshot, SnapshotChange, VersionMark } from "../snapshots/snapshot-records.ts";
import type { Inode } from "../state/records.ts";
import { copyRanges, inodeNumbers, inodes, names } from "./arbitraries.ts";

const safe = fc.maxSafeNat();
const cut = fc.integer({ min: 1, max: cutMax });
const cutList = fc.uniqueArray(cut, { maxLength: 6 }).map((list) => list.sort((one, other) => one - other));
const path = fc.array(names, { maxLength: 3 }).map((parts) => `/${parts.join("/")}`);
const key = fc.tuple(fc.constantFrom("I", "F", "D", "X", "E"), names).map(([letter, rest]) => letter + rest.padEnd(8, "\0"));

export const cuts: Arbitrary<Cuts> = fc.record({ kept: cutList, dropped: cutList, lastReserved: safe, isAdopted: fc.boolean() });
export const snapshots: Arbitrary<Snapshot> = fc.record({
  name: names,
  cut,
  root: inodeNumbers,
  path,
  timeMs: safe,
  isScheduled: fc.boolean(),
});
export const schedules: Arbitrary<Schedule> = fc.record({ root: inodeNumbers, path, everyMs: safe, keepCount: safe, keepDailyCount: safe });
export const marks: Arbitrary<VersionMark[]> = fc
  .tuple(cutList, fc.nat())
  .map(([list, bits]) => list.map((number, at) => ({ cut: number, hasLog: ((bits >> at) & 1) === 1 })));

/** With the fields that only the store has. */
export const storedInodes: Arbitrary<Inode> = fc
  .tuple(inodes, fc.record({ born: cut, home: fc.record({ parent: inodeNumbers, name: names }) }, { requiredKeys: [] }))
  .map(([inode, trailer]) => ({ ...inode, inline: null, ...trailer }));

const changes: Arbitrary<SnapshotChange> = fc.oneof(
  fc.record({ kind: fc.constantFrom("reserve" as const, "keep" as const, "swept" as const), cut }),
  fc.record({ kind: fc.constant("add" as const), snapshot: snapshots }),
  fc.record({ kind: fc.constant("remove" as const), name: names }),
  fc.record({ kind: fc.constant("drop" as const), cuts: cutList }),
  fc.record({ kind: fc.constantFrom("sweep" as const, "trim" as const), versions: fc.array(fc.record({ cut, key }), { maxLength: 3 }) }),
  fc.record({ kind: fc.constant("adopt" as const), names: fc.array(fc.record({ parent: inodeNumbers, name: names }), { maxLength: 3 }) }),
  fc.record({ kind: fc.constant("schedule" as const), schedule: schedules }),
  fc.record({ kind: fc.constant("unschedule" as const), root: inodeNumbers }),
);

export const commands: Arbitrary<ChangeSnapshots | CopyRange> = fc.oneof(
  { weight: 4, arbitrary: changes.map((change) => ({ type: "changeSnapshots" as const, change })) },
  fc.tuple(copyRanges, cut).map(([copy, number]) => ({ ...copy, cut: number })),
);
