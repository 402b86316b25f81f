/**
 * For each directory, the commands of other shards that have changed something anywhere below it.
 * `job/_SUCCESS` and `mv job.tmp job` wait for them, so a tree keeps its order after a power cut
 * however it is spread. The bytes of a file count from its close on.
 *
 * A new directory does not wait for other new directories. A program that makes a tree would
 * otherwise wait for a commit at each of its branches.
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

class Changes {
  readonly all: Latest = new Latest();
  readonly butNewDirectories: Latest = new Latest();

  note(seq: number, home: number, isNewDirectory: boolean): void {
    this.all.note(seq, home);
    if (!isNewDirectory) this.butNewDirectories.note(seq, home);
  }
}

export class ChangesBelow {
  readonly #durability: Pick<Durability, "durableSeq" | "unseenSeq">;
  readonly #tree: CachedTree;
  readonly #shardCount: number;
  /** The one that was noted longest ago comes first. */
  readonly #directories: Map<InodeNumber, Changes> = new Map();
  /** What has no known path may lie below any directory. */
  readonly #anywhere: Changes = new Changes();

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
    const hasOtherNames = (cached?.inode?.nlink ?? 0) > 1;
    if (seq > this.#durability.durableSeq) this.#note(hasOtherNames ? 0 : directory, seq, shardOf(ino, this.#shardCount), null);
  }

  submitted(command: ClientCommand, seq: number, home: number, shards: readonly number[] | null): void {
    switch (command.type) {
      case "makeNode":
        if (command.name !== null) this.#note(command.parent, seq, home, shards, command.kind === "directory");
        return;
      case "rename":
        if (command.newParent !== command.parent) this.#note(command.newParent, seq, home, shards);
        return this.#note(command.parent, seq, home, shards);
      case "link":
      case "unlink":
        return this.#note(command.parent, seq, home, shards);
      case "setAttributes":
      case "setXattr":
      case "setFlags":
        return this.#noteInode(command.ino, seq, home, shards);
      case "write":
      case "allocate":
      case "copyRange":
      case "reap":
        break;
    }
  }

  #noteInode(ino: InodeNumber, seq: number, home: number, shards: readonly number[] | null): void {
    const { inode, parent = 0 } = this.#tree.peekInode(ino) ?? {};
    if (inode?.kind === "directory") this.#note(ino, seq, home, shards);
    else if (inode?.nlink !== 0) this.#note(inode?.nlink === 1 ? parent : 0, seq, home, shards);
  }

  /** Each shard that a command uses keeps it in order by itself. */
  #note(directory: InodeNumber | 0, seq: number, home: number, shards: readonly number[] | null, isNewDirectory = false): void {
    for (let at = directory, depth = 0; at !== rootInode; at = this.#tree.peekInode(at)?.inode?.parent ?? 0) {
      if (at === 0 || ++depth > depthMax) return this.#anywhere.note(seq, home, isNewDirectory);
      const shard = shardOf(at, this.#shardCount);
      if (shard !== home && shards?.includes(shard) !== true) this.#changesIn(at).note(seq, home, isNewDirectory);
      if (at === this.#tree.root) return;
    }
  }

  /** For a new note. */
  #changesIn(directory: InodeNumber): Changes {
    const changes = this.#directories.get(directory) ?? new Changes();
    this.#directories.delete(directory);
    for (const [oldest, { all }] of this.#directories) {
      if (all.seq > this.#durability.durableSeq) break;
      this.#directories.delete(oldest);
    }
    this.#directories.set(directory, changes);
    return changes;
  }

  /** The last of these commands that a command of this home must not outlast, or 0. */
  seqBefore(command: ClientCommand, home: number, basis?: Basis): number {
    if (command.type === "makeNode" && command.name !== null)
      return this.#seqIn(command.parent, home, command.kind === "directory" ? "butNewDirectories" : "all");
    if (command.type === "link") return this.#seqIn(command.parent, home, "all");
    if (command.type !== "rename") return 0;
    // A tree that is renamed in the root has no parent that would stand for it.
    const inos = [command.parent, command.newParent, basis?.named ?? 0, basis?.replaced ?? 0];
    return Math.max(...inos.map((ino) => this.#seqIn(ino, home, "all")));
  }

  /** The first shard must not depend on all others. */
  #seqIn(directory: InodeNumber | 0, home: number, which: "all" | "butNewDirectories"): number {
    if (directory === 0 || directory === rootInode) return 0;
    return Math.max(this.#anywhere[which].outside(home), this.#directories.get(directory)?.[which].outside(home) ?? 0);
  }
}
