/** What the coordinator asks of each node. Each call ends within seconds, or with one request. */
import { CfsError, isDefect } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { sumOf } from "@cfs/engine";
import { noOriginSums, shardOf } from "@cfs/namespace";
import type { OriginMark, OriginRange, OriginSums } from "@cfs/namespace";
import { newCounts, OriginBucket } from "./bucket.ts";
import type { RequestCounts } from "./bucket.ts";
import type { DirectoryChanges, Owner } from "./directory-changes.ts";
import type { DirectoryLooks } from "./directory-looks.ts";
import { evictFiles, evictShare } from "./evictions.ts";
import type { Fetcher } from "./fetcher.ts";
import { changeOriginIn } from "./origin-node.ts";
import type { OriginNode } from "./origin-node.ts";
import { probe } from "./probe.ts";
import type { BucketAccess } from "./settings.ts";

export interface NodeReport {
  readonly sums: OriginSums & RequestCounts;
  /** Empty without one. */
  readonly problem: string;
}

export interface NodeCalls {
  /** For all origins, in their order. The node forgets any other. */
  originReports(ids: readonly number[]): NodeReport[];
  originSkipped(id: number): Promise<string[]>;
  originMark(ino: InodeNumber): OriginMark | null;
  /** Null if this node can list and read it. A call would lose the next step of an error. */
  originProbe(access: BucketAccess): Promise<Pick<CfsError, "code" | "text" | "details"> | null>;
  originMake(parent: InodeNumber, name: Name, owner: Owner): Promise<void>;
  originMarkTop(directory: InodeNumber, mark: OriginMark | null): Promise<void>;
  originLook(ino: InodeNumber, name: Name | null): Promise<number | null>;
  /** Begins with null. The result is the argument of the next call, and null at the end. */
  originRefresh(directory: InodeNumber, sinceMs: number | null): Promise<number | null>;
  originWarm(range: OriginRange): Promise<void>;
  originEvictShare(id: number, share: number): Promise<number>;
  originEvictFiles(inos: readonly InodeNumber[]): Promise<number | null>;
}

export interface NodeCallsParts {
  readonly node: OriginNode;
  readonly changes: DirectoryChanges;
  readonly looks: DirectoryLooks;
  readonly fetcher: Fetcher;
}

export const shownKeysMax = 100;

function reportOf(node: OriginNode, id: number): NodeReport {
  const stored = sumOf([noOriginSums, ...node.parts.engine.shards.list.map(({ state }) => state.origins.sums(id))]);
  const error = node.openBucket(id)?.problem ?? null;
  const next = error?.details["next"];
  return {
    sums: { ...stored, ...node.countsOf(id) },
    problem: error === null ? "" : next === undefined ? error.text : `${error.text}; ${next}`,
  };
}

export function nodeCalls({ node, changes, looks, fetcher }: NodeCallsParts): NodeCalls {
  const { engine, clock } = node.parts;
  return {
    originReports: (ids) => {
      node.keepOnly(ids);
      node.recheckBuckets();
      return ids.map((id) => reportOf(node, id));
    },
    originSkipped: async (id) => {
      const keys: string[] = [];
      for (const { state } of engine.shards.list.filter((shard) => shard.state.origins.sums(id).skippedCount > 0))
        if (keys.length < shownKeysMax)
          keys.push(...(await state.origins.listSkipped(id, shownKeysMax)).flatMap((skipped) => skipped.keys));
      return keys.slice(0, shownKeysMax);
    },
    originMark: (ino) => node.marked(ino)?.mark ?? null,
    originProbe: async (access) => {
      const bucket = new OriginBucket(clock, access, newCounts(), { isImpatient: true });
      try {
        await probe(bucket, node.parts.clusterId);
        return null;
      } catch (reason) {
        if (isDefect(reason)) throw reason;
        const { code, text, details } = CfsError.from(reason);
        return { code, text, details };
      } finally {
        await bucket.close();
      }
    },
    originMake: (parent, name, owner) => changes.makeDirectories(parent, [name], owner),
    originMarkTop: (directory, mark) =>
      engine.keep.leases.during([directory], async (_open, shards) => {
        // The call may come twice.
        if ((node.marked(directory)?.mark.id ?? null) === (mark?.id ?? null)) return;
        await changeOriginIn(shards, shardOf(directory, shards.count), { kind: "top", directory, mark });
      }),
    originLook: (ino, name) => looks.look(ino, name),
    originRefresh: async (directory, given) => {
      const sinceMs = given ?? clock.monotonicMs();
      return (await looks.refresh(directory, sinceMs)) ? null : sinceMs;
    },
    originWarm: (range) => fetcher.warm(range),
    originEvictShare: (id, share) => evictShare(node, id, share),
    originEvictFiles: (inos) => evictFiles(node, inos),
  };
}
