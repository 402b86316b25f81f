/** The few things that the pass over one shard asks of the other shards. */
import type { InodeNumber } from "@cfs/core";
import * as keys from "../format/keys.ts";
import { decodeInode } from "../format/record-format.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { shardOf } from "../names/placement.ts";
import { decodeVersion, marksCodec } from "../snapshots/snapshot-format.ts";
import type { ShardReader } from "./check.ts";
import { decodeOr, quietly } from "./stream.ts";

export interface Peers {
  /** 0 unless it is a directory. */
  parentOf(ino: InodeNumber): Promise<InodeNumber | 0>;
  hasInodeAt(cut: number, ino: InodeNumber): Promise<boolean>;
  /** Of all snapshots, in ascending order. */
  readonly snapshotCuts: readonly number[];
}

/** Null also for a damaged record, which the pass of its own shard reports. */
export async function readFrom<Value>(kv: ShardReader, key: KvKey, decode: (bytes: Uint8Array) => Value): Promise<Value | null> {
  const value = await kv.get(key);
  return value === null ? null : decodeOr(quietly, { key, value }, decode);
}

/** `shards`: by number, and all of one moment. */
export function peersIn(shards: readonly ShardReader[], snapshotCuts: readonly number[]): Peers {
  const readerOf = (ino: InodeNumber): ShardReader => shards[shardOf(ino, shards.length)] as ShardReader;
  return {
    snapshotCuts,
    parentOf: async (ino) => (await readFrom(readerOf(ino), keys.inodeKey(ino), decodeInode))?.parent ?? 0,
    async hasInodeAt(cut, ino) {
      const [kv, key] = [readerOf(ino), keys.inodeKey(ino)];
      const mark = (await readFrom(kv, keys.marksKey(key), marksCodec.decode))?.find((one) => one.cut >= cut);
      if (mark === undefined) return (await kv.get(key)) !== null;
      return (await readFrom(kv, keys.versionKey(mark.cut, key), decodeVersion)) instanceof Uint8Array;
    },
  };
}
