/** The parts of a check that run on the node of a shard. All arguments and results are plain. */
import { decodeInode } from "../format/record-format.ts";
import type { KvEntry, KvRange, KvReader } from "../kv/ordered-kv.ts";
import { mayCloseCircle, RootSearch } from "./check-rooted.ts";
import { checkOldNames, oldNameRange } from "./check-versions.ts";
import type { CheckLimits, Findings, ShardReader } from "./check.ts";
import { FindingList } from "./finding-list.ts";
import { linkCells, scanSuspects } from "./link-terms.ts";
import type { LinkSuspects } from "./link-terms.ts";
import { peersIn } from "./peers.ts";
import { ShardPass } from "./shard-pass.ts";
import type { CellSums } from "./sieve.ts";
import { decodeOr, pagesIn, pagesOf, quietly } from "./stream.ts";

export interface ShardFindings extends Findings {
  /** As in `PassProgress`. Null from a server of 0.3.0. */
  readonly links: readonly number[] | null;
}

export interface CheckedShard extends ShardReader {
  readonly node: number;
  /** The pass and its second looks. */
  check(limits: CheckLimits, snapshotCuts: readonly number[]): Promise<ShardFindings>;
  linkCells(suspects: LinkSuspects): Promise<CellSums>;
  scanSuspects(suspects: LinkSuspects, range: KvRange): Promise<readonly KvEntry[]>;
}

export interface CheckedShardParts<Reader extends ShardReader> {
  readonly kv: Reader;
  readonly shard: number;
  /** All of the file system, by number. */
  readonly shards: () => readonly ShardReader[];
}

function readsOf({ kv, shard }: CheckedShardParts<ShardReader>): Omit<CheckedShard, "check"> {
  return {
    node: 0,
    get: (key) => kv.get(key),
    scan: (range) => kv.scan(range),
    linkCells: (suspects) => linkCells(kv, shard, suspects),
    scanSuspects: (suspects, range) => scanSuspects(kv, suspects, range),
  };
}

export function checkedShard(parts: CheckedShardParts<KvReader>): CheckedShard {
  return {
    ...readsOf(parts),
    async check(limits, snapshotCuts) {
      const list = new FindingList(limits);
      const pass = new ShardPass({ kv: parts.kv, peers: peersIn(parts.shards(), snapshotCuts) }, list);
      const { links } = await pass.run();
      await pass.lookAgain();
      return { problems: list.problems, unlistedCount: list.unlistedCount, links };
    },
  };
}

/** A server of 0.3.0 checks only what needs no other shard. Its caller reads the rest from it. */
export function earlierShard(parts: CheckedShardParts<ShardReader>, checkAlone: () => Promise<readonly Findings[]>): CheckedShard {
  const { kv, shard } = parts;
  return {
    ...readsOf(parts),
    async check(limits, snapshotCuts) {
      const list = new FindingList(limits);
      for (const findings of await checkAlone()) list.add(findings);
      const run = { kv, peers: peersIn(parts.shards(), snapshotCuts), report: list.reporter(shard) };
      const roots = new RootSearch(run);
      for await (const page of pagesOf(kv, "I"))
        for (const inode of page.flatMap((entry) => decodeOr(quietly, entry, decodeInode) ?? []).filter(mayCloseCircle))
          await roots.check(inode);
      for await (const page of pagesIn(kv, oldNameRange)) await checkOldNames(run, page);
      return { problems: list.problems, unlistedCount: list.unlistedCount, links: null };
    },
  };
}
