/** A file system of one directory with equal files, and a feed without events. For tests. */
import { inodeNumber, rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import type { Source } from "../protocol.ts";

export function madeUpSource(names: readonly string[], bytes = 0): Source {
  const inos = names.map((_, at) => inodeNumber(at + 2, 0));
  const tier = Math.sign(bytes);
  const factsOf = (ino: number): number[] => [ino, Number(ino === rootInode), bytes, bytes, bytes, 0, 0, 0o755, 1, 0, 0, 0, tier, 1];
  return {
    begin: async () => ({ position: "first", shardCount: 1, inodeCount: names.length + 1 }),
    namePage: async () => ({ parents: names.map(() => rootInode), names: [...names] as Name[], inos, last: null }),
    factPage: async () => ({ numbers: [rootInode, ...inos].flatMap(factsOf), acls: [], last: null }),
    changes: async (next) => ({ events: [], next, isGap: false, completeUntilMs: Date.now() }),
    moves: async () => ({ counts: [0], inos: [], isGap: false, hasMore: false }),
    facts: async (wanted) => ({ numbers: wanted.flatMap(factsOf), acls: [] }),
  };
}
