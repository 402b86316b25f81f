/**
 * For each directory, the commands of other shards that have written or named the closed files
 * anywhere below it. `job/_SUCCESS` and `mv job.tmp job` wait for them, so a tree keeps its order
 * after a power cut however it is spread.
 *
 * Invariant: a directory is forgotten only when these commands are durable. So the backlog of the
 * mount bounds the memory.
 */
import { rootInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";
import type { Durability } from "../backlog/durability.ts";
import type { PartialState } from "../cache/partial-state.ts";
import type { Basis } from "../ports/basis.ts";
import { Latest } from "./latest.ts";

export type CachedTree = Pick<PartialState, "root" | "peekInode">;

/** A longer path counts as unknown. */
const depthMax = 256;

export class ClosedBelow {
  readonly #durability: Pick<Durability, "durableSeq" | "unseenSeq">;
  readonly #tree: CachedTree;
  readonly #shardCount: number;
  /** The one that was noted longest ago comes first. */
  readonly #directories: Map<InodeNumber, Latest> = new Map();
  /** Files whose path the cache does not know may lie below any directory. */
  readonly #anywhere: Latest = new Latest();

  constructor(durability: Pick<Durability, "durableSeq" | "unseenSeq">, tree: CachedTree, shardCount: number) {
    this.#durability = durability;
    this.#tree = tree;
    this.#shardCount = shardCount;
  }

  /** `directory` is 0 if nobody knows it. `shardSeq`: the last command in the shard of the file. */
  closed(ino: InodeNumber, directory: InodeNumber | 0, shardSeq: number): void {
    // A file under a range lease has no record here.
    const cached = this.#tree.peekInode(ino);
    const seq = cached?.inode ? Math.max(cached.seq, this.#durability.unseenSeq) : shardSeq;
    if (seq > this.#durability.durableSeq) this.#note(directory, seq, shardOf(ino, this.#shardCount), null);
  }

  /** Many programs give a file its name after the close. Under its first one it is as if lost. */
  submitted(command: ClientCommand, seq: number, home: number, shards: readonly number[] | null): void {
    if (command.type === "link") this.#note(command.parent, seq, home, shards);
    else if (command.type === "rename") this.#note(command.newParent, seq, home, shards);
  }

  /** Each shard that a command uses keeps it in order by itself. */
  #note(directory: InodeNumber | 0, seq: number, home: number, shards: readonly number[] | null): void {
    for (const [oldest, latest] of this.#directories) {
      if (latest.seq > this.#durability.durableSeq) break;
      this.#directories.delete(oldest);
    }
    for (let at = directory, depth = 0; at !== rootInode; at = this.#tree.peekInode(at)?.inode?.parent ?? 0) {
      if (at === 0 || ++depth > depthMax) return this.#anywhere.note(seq, home);
      const shard = shardOf(at, this.#shardCount);
      if (shard !== home && shards?.includes(shard) !== true) this.#noteIn(at, seq, home);
      if (at === this.#tree.root) return;
    }
  }

  #noteIn(directory: InodeNumber, seq: number, home: number): void {
    const latest = this.#directories.get(directory) ?? new Latest();
    latest.note(seq, home);
    this.#directories.delete(directory);
    this.#directories.set(directory, latest);
  }

  /** The last of these commands that a command of this home must not outlast, or 0. */
  seqBefore(command: ClientCommand, home: number, basis?: Basis): number {
    if (command.type === "makeNode") return command.name === null ? 0 : this.#seqIn(command.parent, home);
    if (command.type === "link") return this.#seqIn(command.parent, home);
    if (command.type !== "rename") return 0;
    // A tree that is renamed in the root has no parent that would stand for it.
    const inos = [command.parent, command.newParent, basis?.named ?? 0, basis?.replaced ?? 0];
    return Math.max(...inos.map((ino) => this.#seqIn(ino, home)));
  }

  /** The first shard must not depend on all others. */
  #seqIn(directory: InodeNumber | 0, home: number): number {
    if (directory === 0 || directory === rootInode) return 0;
    return Math.max(this.#anywhere.outside(home), this.#directories.get(directory)?.outside(home) ?? 0);
  }
}
