/**
 * What lies in the log and waits to be packed, oldest first. A segment belongs to one shard, so
 * the shards take turns.
 *
 * Every place in a file that comes to point into the log is listed: written there, or shared by
 * copy_file_range, or found by a new leader (left-writes.ts). The packer finds out which of them
 * still count.
 */
import { Fifo } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { allExtents, locate, shardOf } from "@cfs/namespace";
import type { ClientCommand, Piece } from "@cfs/namespace";
import type { Shards } from "../../shards/shards.ts";

export interface PackItem {
  readonly ino: InodeNumber;
  readonly offsetBytes: number;
  readonly lengthBytes: number;
  /** The log entry that has the bytes beside it. */
  readonly entryIndex: number;
}

/** The most that one call of copy_file_range(2) copies. */
const copyBytesMax: number = 2 ** 32;

export class PackQueue {
  readonly #shardCount: number;
  /** By shard, that whose turn is next first; none is empty. */
  readonly #items: Map<number, Fifo<PackItem>> = new Map();
  #length = 0;
  #bytes = 0;
  /** Hears that something was added. */
  onAdded: (() => void) | null = null;

  constructor(shardCount: number) {
    this.#shardCount = shardCount;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get length(): number {
    return this.#length;
  }

  itemsOf(shard: number): Iterable<PackItem> {
    return this.#items.get(shard) ?? [];
  }

  #of({ ino }: PackItem): Fifo<PackItem> {
    const shard = shardOf(ino, this.#shardCount);
    let items = this.#items.get(shard);
    if (items === undefined) this.#items.set(shard, (items = new Fifo()));
    return items;
  }

  add(item: PackItem): void {
    this.#of(item).push(item);
    this.#length++;
    this.#bytes += item.lengthBytes;
    this.onAdded?.();
  }

  /** A command of a client has taken effect: the bytes that it left in the log are packed. */
  addApplied(shards: Pick<Shards, "ofInode">, command: ClientCommand, entryIndex: number): void {
    if (command.type === "write" && command.source.kind === "payload") {
      const { ino, offsetBytes, lengthBytes } = command;
      this.add({ ino, offsetBytes, lengthBytes, entryIndex });
    } else if (command.type === "copyRange") {
      // What the copy shares of the log has to be packed for its place too, or the payload would
      // stay for it.
      const { state } = shards.ofInode(command.target);
      const inode = state.inode(command.target);
      if (inode !== null) this.addPlaced(command.target, locate(state, inode, command.targetOffsetBytes, command.lengthBytes));
      // A later command of the same batch may have left the copy to a snapshot.
      if (state.versions.newest > 0 && inode?.ctimeNsec !== command.time.nsec)
        this.addPlaced(
          command.target,
          allExtents(state, command.target, command.targetOffsetBytes, Math.min(command.lengthBytes, copyBytesMax), "log"),
        );
    }
  }

  /** What lies in the log of a range of a file. */
  addPlaced(ino: InodeNumber, pieces: Iterable<Piece>): void {
    for (const { offsetBytes, lengthBytes, source } of pieces) {
      if (source.kind !== "log") continue;
      this.add({ ino, offsetBytes, lengthBytes, entryIndex: source.entryIndex });
    }
  }

  /**
   * Takes items of one shard, from the front, until they hold `bytesMax` bytes or `countMax` items;
   * at least one.
   */
  take(bytesMax: number, countMax: number): PackItem[] {
    const taken: PackItem[] = [];
    const [next] = this.#items;
    if (next === undefined) return taken;
    const [shard, items] = next;
    let bytes = 0;
    for (let item = items.first; item !== undefined && taken.length < countMax; item = items.first) {
      if (taken.length > 0 && bytes + item.lengthBytes > bytesMax) break;
      taken.push(item);
      bytes += item.lengthBytes;
      items.shift();
    }
    this.#items.delete(shard);
    if (items.length > 0) this.#items.set(shard, items);
    this.#length -= taken.length;
    this.#bytes -= bytes;
    return taken;
  }

  /** The shard has left. Its next leader finds these writes in the state. */
  drop(shard: number): void {
    for (const { lengthBytes } of this.itemsOf(shard)) {
      this.#length--;
      this.#bytes -= lengthBytes;
    }
    this.#items.delete(shard);
  }

  /** Puts items of one `take` back in front: their packing failed and is tried again. */
  putBack(items: readonly PackItem[]): void {
    const [first] = items;
    if (first === undefined) return;
    this.#of(first).unshift(items);
    this.#length += items.length;
    for (const item of items) this.#bytes += item.lengthBytes;
  }
}
