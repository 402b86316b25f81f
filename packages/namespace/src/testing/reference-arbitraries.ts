/** Random records and commands of reference-format.ts. */
import fc from "fast-check";
import { homesOf } from "../references/homes.ts";
import { inodeNumbers } from "./arbitraries.ts";
import { swaps } from "./dedupe-arbitraries.ts";

type Values = fc.Arbitrary<unknown>;

const safe = fc.maxSafeNat();
const segmentIds = fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER });

export const homes: Values = fc
  .array(fc.tuple(inodeNumbers, fc.array(fc.nat(12))))
  .map((files) => homesOf(files.flatMap(([ino, indexes]) => indexes.map((index) => ({ ino, index })))));
export const passes: Values = fc.oneof(fc.constant("ended"), fc.record({ ino: inodeNumbers, index: safe, cut: safe, passedBytes: safe }));
export const leftFragments: Values = fc.record({ segment: segmentIds, fragmentBytes: safe });

export const commands: Values = fc
  .oneof(
    fc.record({ kind: fc.constant("drop"), segments: fc.array(segmentIds), absentDrives: fc.array(safe) }),
    fc.record({ kind: fc.constant("unlist"), keys: fc.array(fc.string()) }),
    fc.record({ kind: fc.constant("follow"), swaps }),
    fc.record({ kind: fc.constant("pass"), regions: homes, pass: passes }),
    fc.record({ kind: fc.constant("zombieBytes"), excessBytes: safe }),
  )
  .map((step) => ({ type: "reclaim", step }));
