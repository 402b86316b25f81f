/**
 * Names the blocks of files by the ranges of segments that they consist of. It reads only records,
 * all in one turn, and waits for nothing.
 *
 * A name is the first 16 bytes of the SHA-256 of this. Caches keep names, so a change empties them.
 *
 *     | clusterId | pieces |
 *     piece   | 0 | length v |                                                          zeros
 *             | 1 | length v | segment v | stamp or salt | chunkIndex v | rawOffset v |
 */
import { hash } from "node:crypto";
import { blockNameBytes, ByteWriter, CfsError, namedBlockBytes } from "@cfs/core";
import type { BlockName } from "@cfs/core";
import { isSourceAt, locate, reservedSource } from "@cfs/namespace";
import type { ExtentSource, KvState, Piece } from "@cfs/namespace";
import type { WantedBlocks } from "../format/block-names-format.ts";
import type { ShardLog, ShardLogs } from "./ports.ts";
import { findLog } from "./shard-logs.ts";

type Logs = Pick<ShardLogs<Pick<ShardLog, "state" | "whenUnlocked">>, "list">;

interface Run {
  readonly source: ExtentSource;
  lengthBytes: number;
}

/** After so many pieces the other blocks of a request get no names. */
const piecesMax: number = 32_768;
const shared: ByteWriter = new ByteWriter(8192);

export function nameBlocks(shards: Logs, files: readonly WantedBlocks[]): (BlockName | null)[][] {
  const budget = { pieceCount: piecesMax };
  return files.map((file) => {
    const log = findLog(shards, file.ino);
    if (log === null || log.whenUnlocked(file.ino) !== null) return [];
    try {
      return namesOfFile(log.state, file, budget);
    } catch (reason) {
      // The read that follows reports a deleted snapshot or a damaged record.
      if (reason instanceof CfsError) return [];
      throw reason;
    }
  });
}

function namesOfFile(state: KvState, { cut, ino, firstBlock, count }: WantedBlocks, budget: { pieceCount: number }): (BlockName | null)[] {
  const view = state.at(cut);
  const inode = view.inode(ino);
  if (inode?.kind !== "file" || inode.inlineBytes > 0) return [];
  const names: (BlockName | null)[] = [];
  while (names.length < count && budget.pieceCount > 0) {
    const pieces = locate(view, inode, (firstBlock + names.length) * namedBlockBytes, namedBlockBytes);
    if (pieces.length === 0) break;
    budget.pieceCount -= pieces.length;
    const runs = runsOf(pieces);
    names.push(runs && nameOf(state, runs));
  }
  return names;
}

/**
 * A name does not depend on where extents were cut, or on the kind of zeros. Bytes that only
 * a bucket has get none.
 */
function runsOf(pieces: readonly Piece[]): Run[] | null {
  const runs: Run[] = [];
  for (const piece of pieces) {
    if (piece.source.kind === "origin") return null;
    const source = piece.source.kind === "hole" ? reservedSource : piece.source;
    const last = runs.at(-1);
    if (last !== undefined && isSourceAt(last.source, last.lengthBytes, source)) last.lengthBytes += piece.lengthBytes;
    else runs.push({ source, lengthBytes: piece.lengthBytes });
  }
  return runs;
}

function nameOf(state: KvState, runs: readonly Run[]): BlockName | null {
  const writer = shared.begin().utf8(state.superblock()?.clusterId ?? "");
  for (const { source, lengthBytes } of runs) {
    if (source.kind === "log") return null;
    writer.u8(Number(source.kind === "chunk")).varint(lengthBytes);
    if (source.kind === "reserved") continue;
    const segment = state.segment(source.segment);
    const stamp = segment && (segment.stamp ?? state.salt());
    if (stamp === null) return null;
    writer.varint(source.segment).latin1(stamp).varint(source.chunkIndex).varint(source.rawOffsetBytes);
  }
  return hash("sha256", writer.lend(), "buffer").toString("latin1", 0, blockNameBytes);
}
