/** Random records and commands of trees and quotas, over the whole range of their formats. */
import fc from "fast-check";
import type { Arbitrary } from "fast-check";
import { accountKinds } from "../quotas/quota-records.ts";
import { compressions, treeUses } from "../trees/tree-records.ts";
import { inodeNumbers } from "./arbitraries.ts";

const safe = fc.maxSafeNat();
const inos = fc.array(inodeNumbers);
const account = { kind: fc.constantFrom(...accountKinds), id: safe };
const limits = fc.record({ hard: safe, soft: safe, overSinceSec: safe });
const walk = { round: safe, cookie: safe };

export const amounts: Arbitrary<object> = fc.record({ bytes: safe, inodes: safe });
export const quotas: Arbitrary<object> = fc.record({ ...account, bytes: limits, inodes: limits, graceSec: safe });
export const ownerCounts: Arbitrary<object> = fc.record({ after: safe, isDone: fc.boolean() });
export const walks: Arbitrary<object> = fc.record(walk);

const tree = {
  root: inodeNumbers,
  outer: safe,
  path: fc.constantFrom("/", "/\xe4"),
  uses: fc.subarray([...treeUses]),
  isCounted: fc.boolean(),
};
const reduce = fc.record({ dedupe: fc.boolean(), compress: fc.constantFrom(...compressions), afterSec: fc.nat() }, { requiredKeys: [] });
const driveClass = fc.string({ minLength: 1 });
const code = fc.record({ k: fc.integer({ min: 1, max: 32 }), m: fc.nat(8) });
const placement = fc.record({ driveClass, old: fc.record({ driveClass, afterSec: fc.nat() }) }, { requiredKeys: ["driveClass"] });
const storage = fc.record({ redundancy: fc.oneof(fc.constant("auto"), code), restSec: fc.nat(), placement }, { requiredKeys: [] });
export const trees: Arbitrary<object> = fc.oneof(
  ...[{}, { reduce }, { storage }, { reduce, storage }].map((more) => fc.record({ ...tree, ...more })),
);

const treeChanges = fc.oneof(
  fc.record({ kind: fc.constant("table"), number: safe, trees: fc.array(trees), dropped: inos }),
  fc.record({ kind: fc.constant("plant"), directory: inodeNumbers }),
  fc.record({ kind: fc.constant("search"), event: fc.constantFrom("moved", "begun", "ended"), cursor: fc.option(fc.string()) }),
  fc.record({ kind: fc.constantFrom("adopt", "found"), directory: inodeNumbers, tree: safe, inos }),
  fc.record({ kind: fc.constant("advance"), directory: inodeNumbers, ...walk }),
);
const quotaChanges = fc.oneof(
  fc.record({ kind: fc.constant("set"), quota: quotas }),
  fc.record({ kind: fc.constant("remove"), account: fc.record(account) }),
  fc.record({ kind: fc.constant("count"), inos, isLast: fc.boolean() }),
);
const mends = fc.record({
  kind: fc.constant("quota"),
  account: fc.record(account),
  difference: fc.record({ bytes: fc.integer(), inodes: fc.integer() }),
});

export const commands: Arbitrary<object> = fc.oneof(
  fc.record({ type: fc.constant("changeTrees"), change: treeChanges }),
  fc.record({ type: fc.constant("changeQuotas"), change: quotaChanges }),
  fc.record({ type: fc.constant("mend"), items: fc.array(mends) }),
);
