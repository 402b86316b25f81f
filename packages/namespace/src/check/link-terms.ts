/** Each name counts for its inode, and each inode counts against that as often as it has links. */
import { rootInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { ownerOfKey } from "../format/keys.ts";
import { decodeDirent, decodeInode } from "../format/record-format.ts";
import type { KvEntry, KvRange } from "../kv/ordered-kv.ts";
import { shardOf } from "../names/placement.ts";
import { fileKinds } from "../state/records.ts";
import type { Dirent, Inode } from "../state/records.ts";
import type { Terms } from "./balance.ts";
import type { ShardReader } from "./check.ts";
import { Cells, isSuspect } from "./sieve.ts";
import type { CellSums, Suspects } from "./sieve.ts";
import { decodeOr, pagesIn, pagesOf, quietly } from "./stream.ts";

export interface LinkSuspects extends Suspects {
  /** For each shard, whether the links of its inodes are looked at. */
  readonly targets: readonly boolean[];
}

export function nameCountOf({ ino, kind, nlink }: Inode): number {
  return kind === "directory" ? Number(nlink > 0 && ino !== rootInode) : nlink;
}

export function addName(terms: Terms, parent: InodeNumber, { ino, kind }: Dirent): void {
  terms.add(ino, fileKinds.indexOf(kind), kind === "directory" ? parent : 0, 1);
}

/** `ino` is the number in its key. */
export function addLinks(terms: Terms, ino: InodeNumber, inode: Inode): void {
  terms.add(ino, fileKinds.indexOf(inode.kind), inode.parent, -nameCountOf(inode));
}

function isWanted(suspects: LinkSuspects, ino: InodeNumber): boolean {
  return suspects.targets[shardOf(ino, suspects.targets.length)] === true && isSuspect(suspects, ino);
}

/** One shard's part of a round of the sieve. */
export async function linkCells(kv: ShardReader, shard: number, suspects: LinkSuspects): Promise<CellSums> {
  const cells = new Cells(suspects);
  for await (const page of pagesOf(kv, "D")) {
    for (const entry of page) {
      const dirent = decodeOr(quietly, entry, decodeDirent);
      if (dirent !== null && isWanted(suspects, dirent.ino)) addName(cells, ownerOfKey(entry.key), dirent);
    }
  }
  for await (const page of suspects.targets[shard] === true ? pagesOf(kv, "I") : []) {
    for (const entry of page) {
      const ino = ownerOfKey(entry.key);
      const inode = isSuspect(suspects, ino) ? decodeOr(quietly, entry, decodeInode) : null;
      if (inode !== null) addLinks(cells, ino, inode);
    }
  }
  return cells.sums;
}

/** As a scan of names or of inodes, in a store that has only those of the suspects. */
export async function scanSuspects(kv: ShardReader, suspects: LinkSuspects, range: KvRange): Promise<readonly KvEntry[]> {
  const found: KvEntry[] = [];
  for await (const page of pagesIn(kv, range)) {
    for (const entry of page) {
      const ino = entry.key.startsWith("I") ? ownerOfKey(entry.key) : decodeOr(quietly, entry, decodeDirent)?.ino;
      if (ino === undefined || !isWanted(suspects, ino)) continue;
      // A view would keep its whole page in memory.
      if (found.push({ key: entry.key, value: new Uint8Array(entry.value) }) === range.limit) return found;
    }
  }
  return found;
}
