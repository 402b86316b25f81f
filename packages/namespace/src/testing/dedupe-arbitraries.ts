/** Random records and commands of deduplication, over the whole range of their formats. */
import fc from "fast-check";
import type { Arbitrary } from "fast-check";
import { inodeNumbers, newSegments, segments, sources } from "./arbitraries.ts";

const safe = fc.maxSafeNat();
const positive = fc.integer({ min: 1 });
const fingerprint = { tenant: safe, hash: safe };
export const swaps: fc.Arbitrary<unknown> = fc.array(
  fc.record({ ino: inodeNumbers, offsetBytes: safe, lengthBytes: safe, from: sources, to: sources }),
);

export const queuedFiles: Arbitrary<object> = fc.record({ ino: inodeNumbers, arrival: safe, beginBytes: safe, endBytes: safe });
export const indexEntries: Arbitrary<object> = fc.record({ segment: positive, chunkIndex: safe });

export const heads: Arbitrary<object> = fc.record({
  arrivals: safe,
  waitingFiles: safe,
  waitingBytes: safe,
  searchRound: safe,
  searchedTo: fc.option(fc.nat()),
});

export const indexedSegments: Arbitrary<object> = fc
  .tuple(segments, fc.array(fc.record({ fingerprint: fc.record(fingerprint) }, { requiredKeys: [] })))
  .map(([segment, marks]) => ({ ...segment, isIndexed: true, chunks: segment.chunks.map((chunk, at) => ({ ...chunk, ...marks[at] })) }));

const changes = fc.oneof(
  fc.record({ kind: fc.constant("store"), segment: newSegments, fingerprints: fc.array(fc.record(fingerprint)), swaps }),
  fc.record({ kind: fc.constant("share"), swaps }),
  fc.record({ kind: fc.constant("advance"), files: fc.array(queuedFiles) }),
  fc.record({ kind: fc.constant("search"), round: safe, inos: fc.array(inodeNumbers), isLast: fc.boolean() }),
  fc.record({ kind: fc.constant("coldProgress"), numbers: fc.array(safe) }),
);
const mends = fc.oneof(
  fc.record({ kind: fc.constant("indexEntry"), ...fingerprint }),
  fc.record({ kind: fc.constant("backReference"), segment: positive, ino: inodeNumbers, index: safe }),
  fc.record({ kind: fc.constant("waitingFiles"), delta: fc.integer() }),
);

export const commands: Arbitrary<object> = fc.oneof(
  fc.record({ type: fc.constant("changeDedupe"), change: changes }),
  fc.record({ type: fc.constant("mend"), items: fc.array(mends) }),
);
