/** What the coordinator asks of each node. Each call ends within seconds, or with one request. */
import { CfsError, isDefect } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { sumOf } from "@cfs/engine";
import type { Shards } from "@cfs/engine";
import { noAttributeChange, noOriginSums, shardOf } from "@cfs/namespace";
import type { OriginMark, OriginRange, OriginSums } from "@cfs/namespace";
import { newCounts } from "./bucket.ts";
import type { RequestCounts } from "./bucket.ts";
import { root } from "./directory-changes.ts";
import type { Owner } from "./directory-changes.ts";
import { evictFiles, evictShare } from "./evictions.ts";
import type { Fetcher } from "./fetcher.ts";
import { changeOriginIn } from "./origin-node.ts";
import type { OriginNode } from "./origin-node.ts";
import { probe } from "./probe.ts";
import type { BucketAccess } from "./settings.ts";
import { listConflicts } from "./write-back/conflicts.ts";
import type { Conflict } from "./write-back/conflicts.ts";
import type { WriteBackParts } from "./write-back/errand.ts";
import { probeWrites } from "./write-back/probe.ts";
import { purge, Sender } from "./write-back/sender.ts";
import type { FlushStep, SenderFigures } from "./write-back/sender.ts";

export interface NodeReport {
  readonly sums: OriginSums & RequestCounts & SenderFigures;
  /** Empty without one. */
  readonly problem: string;
  /** A writer waits for so much space. */
  readonly awaitedBytes: number;
}

export interface NodeCalls {
  /** For all origins, in their order. The node forgets any other, and sends what waits. */
  originReports(ids: readonly number[]): NodeReport[];
  originSkipped(id: number): Promise<string[]>;
  originMark(ino: InodeNumber): OriginMark | null;
  /** Null if this node can use it. A call would lose the next step of an error. */
  originProbe(access: BucketAccess, hasWriteBack: boolean): Promise<Pick<CfsError, "code" | "text" | "details"> | null>;
  originMake(parent: InodeNumber, name: Name, owner: Owner): Promise<void>;
  /** With an owner, a directory that all may use becomes private to that owner first. */
  originMarkTop(directory: InodeNumber, mark: OriginMark | null, hasWriteBack: boolean, owner?: Owner): Promise<void>;
  originLook(ino: InodeNumber, name: Name | null): Promise<number | null>;
  /** Begins with null. The result is the argument of the next call, and null at the end. */
  originRefresh(directory: InodeNumber, sinceMs: number | null): Promise<number | null>;
  originWarm(range: OriginRange): Promise<void>;
  originEvictShare(id: number, share: number): Promise<number>;
  originEvictFiles(inos: readonly InodeNumber[]): Promise<number | null>;
  originFlush(id: number, serial: number | null): Promise<FlushStep>;
  originConflicts(top: InodeNumber): Promise<Conflict[]>;
  originPurge(id: number): Promise<void>;
}

export interface NodeCallsParts extends WriteBackParts {
  readonly fetcher: Fetcher;
}

export const shownKeysMax = 100;

function reportOf({ node, demand }: NodeCallsParts, id: number, sender: Sender | null): NodeReport {
  const stored = sumOf([noOriginSums, ...node.parts.engine.shards.list.map(({ state }) => state.origins.sums(id))]);
  const error = sender?.problem ?? node.openBucket(id)?.problem ?? null;
  const next = error?.details["next"];
  return {
    sums: { ...stored, ...node.countsOf(id), ...(sender?.figures ?? { lagMs: 0, conflictCount: 0 }) },
    awaitedBytes: demand.awaitedBytes,
    problem: error === null ? "" : next === undefined ? error.text : `${error.text}; ${next}`,
  };
}

async function errorOfProbe(node: OriginNode, access: BucketAccess, hasWriteBack: boolean): ReturnType<NodeCalls["originProbe"]> {
  const bucket = node.newBucket(access, newCounts(), true);
  try {
    await probe(bucket, node.parts.clusterId, hasWriteBack);
    if (hasWriteBack) await probeWrites(bucket, node.newToken());
    return null;
  } catch (reason) {
    if (isDefect(reason)) throw reason;
    const { code, text, details } = CfsError.from(reason);
    return { code, text, details };
  } finally {
    await bucket.close();
  }
}

/**
 * A mode that shuts others out was chosen. Any other comes from a umask, and says nothing of the
 * bucket.
 */
async function makePrivate(node: OriginNode, shards: Shards, ino: InodeNumber, { uid, gid }: Owner): Promise<void> {
  const inode = shards.ofInode(ino).state.inode(ino);
  if (inode === null || inode.entryCount > 0 || (inode.mode & 0o007) === 0) return;
  const by = { caller: { ...root, groups: null }, time: node.parts.clock.wallTime() };
  const command = { ...noAttributeChange, ino, mode: inode.mode & 0o7700, uid, gid, ...by };
  await shards.commit(shardOf(ino, shards.count), command, "the top of an origin was not made private");
}

export function nodeCalls(parts: NodeCallsParts): NodeCalls {
  const { node, changes, looks, fetcher } = parts;
  const { engine, clock } = node.parts;
  const senders = new Map<number, Sender>();
  const senderOf = (id: number): Sender => senders.get(id) ?? (senders.set(id, new Sender(parts, id)).get(id) as Sender);
  parts.demand.unsentBytesOf = (id) => senders.get(id)?.unsentBytes ?? 0;
  return {
    originReports: (ids) => {
      node.keepOnly(ids);
      node.recheckBuckets();
      for (const id of senders.keys()) if (!ids.includes(id)) senders.delete(id);
      for (const { id, writer } of node.settings) if (writer !== undefined && ids.includes(id)) senderOf(id).wake();
      return ids.map((id) => reportOf(parts, id, senders.get(id) ?? null));
    },
    originSkipped: async (id) => {
      const keys: string[] = [];
      for (const { state } of engine.shards.list.filter((shard) => shard.state.origins.sums(id).skippedCount > 0))
        if (keys.length < shownKeysMax)
          keys.push(...(await state.origins.listSkipped(id, shownKeysMax)).flatMap((skipped) => skipped.keys));
      return keys.slice(0, shownKeysMax);
    },
    originMark: (ino) => node.marked(ino)?.mark ?? null,
    originProbe: (...what) => errorOfProbe(node, ...what),
    originMake: (parent, name, owner) => changes.makeDirectories(parent, [name], owner, 0o700),
    originMarkTop: (directory, mark, hasWriteBack, owner) =>
      node.underLeases([directory], async (_open, shards) => {
        // The call may come twice.
        if ((node.marked(directory)?.mark.id ?? null) === (mark?.id ?? null)) return;
        if (owner !== undefined) await makePrivate(node, shards, directory, owner);
        await changeOriginIn(shards, shardOf(directory, shards.count), {
          kind: "top",
          directory,
          mark,
          ...(hasWriteBack && { hasWriteBack }),
        });
      }),
    originLook: (ino, name) => looks.look(ino, name),
    originRefresh: async (directory, given) => {
      const sinceMs = given ?? clock.monotonicMs();
      return (await looks.refresh(directory, sinceMs)) ? null : sinceMs;
    },
    originWarm: (range) => fetcher.warm(range),
    originEvictShare: (id, share) => evictShare(node, id, share),
    originEvictFiles: (inos) => evictFiles(node, inos),
    originFlush: (id, serial) => senderOf(id).flush(serial),
    originConflicts: (top) => listConflicts(engine.shards.ofInode(top).state, top),
    originPurge: (id) => purge(parts, id),
  };
}
