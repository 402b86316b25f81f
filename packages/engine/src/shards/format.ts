/**
 * Makes the file system in the shards of a new store, and checks that an old one is the cluster
 * that the drives say.
 *
 * The first shard comes last: a file system exists when that one says so. A start that was stopped
 * before is ended by the next one. The first shard has the table of drives, and everybody reads it
 * there: so each change of it is one entry of one log.
 */
import { CfsError } from "@cfs/core";
import type { Clock, Random } from "@cfs/core";
import { drawStamp, rulesVersionMax, rulesVersionMin } from "@cfs/namespace";
import type { DriveRecord } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { firstGroup } from "./replicas.ts";
import type { Shards } from "./shards.ts";

export interface FormatParts {
  readonly shards: Pick<Shards, "list" | "count" | "map">;
  readonly drives: readonly { readonly driveId: string }[];
  readonly clock: Clock;
}

export interface FormatOptions {
  readonly clusterId: string;
  /** Owner of the root directory. */
  readonly rootUid: number;
  readonly rootGid: number;
}

export async function formatOrCheck({ shards, drives, clock }: FormatParts, options: FormatOptions): Promise<void> {
  const { clusterId, rootUid: uid, rootGid: gid } = options;
  const { list, count: shardCount } = shards;
  const time = clock.wallTime();
  const isMade = shards.map !== null;
  const format = async (one: Shard, shard: number, table: readonly DriveRecord[]): Promise<void> => {
    const superblock = one.state.superblock();
    if (superblock !== null) return mustBe(superblock.clusterId, clusterId);
    if (isMade) throw new CfsError("CORRUPT", `shard ${shard} of ${shardCount} has lost its state`);
    const refusal = "the new file system could not be created";
    await Promise.all([
      one.commit({ type: "format", clusterId, shard, shardCount, drives: table, uid, gid, time, isAuto: true }, refusal),
      // A new file system has no node of an older release.
      one.commit({ type: "raiseRules", version: rulesVersionMax }, refusal),
    ]);
  };
  await Promise.all(list.filter(({ id }) => id !== firstGroup).map((one) => format(one, one.id - 1, [])));
  if (list[0]?.id === firstGroup)
    await format(
      list[0],
      0,
      drives.map(({ driveId }, index) => ({ index, id: driveId, node: 1, state: "ok" })),
    );
}

/** Old rules only replay. No server beside this one lacks the new ones, and no hold keeps them. */
export async function raiseOldRules({ list }: Pick<Shards, "list">, random: Random): Promise<void> {
  const version = rulesVersionMin;
  const old = list.filter(({ state }) => (state.superblock()?.rulesVersion ?? 1) < version);
  await Promise.all(
    old.map((one) =>
      one.commit({ type: "raiseRules", version, salt: drawStamp(random, version) }, `shard ${one.id - 1} rejected rules ${version}`),
    ),
  );
}

function mustBe(found: string, clusterId: string): void {
  if (found === clusterId) return;
  throw new CfsError("CORRUPT", `the drives belong to cluster ${clusterId}, but their state belongs to cluster ${found}`);
}
