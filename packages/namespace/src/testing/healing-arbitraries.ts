/** Random commands of the healer, the mover and the workers that count. */
import type { InodeNumber, SegmentId } from "@cfs/core";
import fc from "fast-check";
import type { Command } from "../commands.ts";
import { figureKinds } from "../figures/figure-format.ts";

export function healingCommands(
  safe: fc.Arbitrary<number>,
  ids: fc.Arbitrary<SegmentId>,
  inos: fc.Arbitrary<InodeNumber>,
): fc.Arbitrary<Command>[] {
  const sites = fc.record({ host: safe, domain: safe, driveClass: fc.constantFrom("", "hdd") });
  const topologies = fc.record({ epoch: safe, drives: fc.array(fc.tuple(safe, sites)).map((drives) => new Map(drives)) });
  const verdict = { dueSec: safe, isReady: fc.boolean(), isRetried: fc.boolean(), waitingBytes: safe, dueBytes: safe, blockedBytes: safe };
  const [keys, pairs] = [fc.array(fc.string()), fc.array(fc.tuple(safe, safe), { maxLength: 3 }).map((all) => new Map(all))];
  const holding = fc.option(fc.record({ totalBytes: safe, ownBytes: pairs, bytesByTenant: pairs }), { nil: null });
  const counts = fc.array(fc.record({ lot: fc.string(), changeCount: safe, holding }), { maxLength: 3 });
  return [
    fc.record({
      type: fc.constant("changeLedger" as const),
      step: fc.oneof(
        fc.record({ kind: fc.constant("clear" as const), keys }),
        fc.record({ kind: fc.constant("list" as const), basis: fc.array(safe), cursor: fc.string(), due: keys }),
        fc.record({ kind: fc.constant("count" as const), counts, due: keys }),
        fc.record({ kind: fc.constant("forget" as const), cut: safe }),
      ),
    }),
    fc.record({
      type: fc.constant("changeFigures" as const),
      kind: fc.constantFrom(...figureKinds),
      basis: fc.array(safe),
      amounts: fc.array(safe),
    }),
    fc.record({
      type: fc.constant("changeDamage" as const),
      fragments: fc.array(fc.record({ segment: ids, fragment: fc.nat(255), reason: fc.option(fc.string(), { nil: null }) })),
      contradictions: fc.option(fc.array(fc.string()), { nil: null }),
    }),
    fc.record({ type: fc.constant("changeSpreads" as const), topology: fc.option(topologies, { nil: null }), segments: fc.array(ids) }),
    fc.record({
      type: fc.constant("changeRests" as const),
      stamp: safe,
      walk: fc.oneof(fc.constantFrom("ended" as const, "begins" as const), fc.record({ ino: inos, index: safe, cut: safe })),
      noted: fc.array(fc.record({ ino: safe, part: safe })),
      reviews: fc.array(fc.record({ ino: safe, part: safe, slot: safe, changeCount: safe, ...verdict }), { maxLength: 3 }),
    }),
  ];
}
