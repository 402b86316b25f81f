/**
 * The port of the place where a cache keeps blocks: a directory, or memory in the simulator.
 *
 * Invariant: a read gives exactly the bytes that were put under the name, or a miss. No call throws
 * or rejects, and none waits long for a disk that hangs.
 */
import type { BlockName } from "@cfs/core";
import type { ReadResult } from "@cfs/vfs";

export interface Block {
  readonly name: BlockName;
  readonly sizeBytes: number;
  /** It is encrypted, with a key that follows from its name. */
  readonly isSecret: boolean;
}

/** A file that lies in one piece, so that the kernel can read it. It is never secret. */
export interface WholeFile {
  /** A hash of the names of its blocks. */
  readonly name: BlockName;
  readonly sizeBytes: number;
}

export interface Placing {
  /** ahead: only into free space. read: after a miss that was "wanted". warmup: evicts anything. */
  readonly reason: "ahead" | "read" | "warmup";
  /** Eviction leaves the block until this pin is removed. Any text, such as a path. */
  readonly pin?: string | undefined;
  /** The store may keep the block in this file. Reads find it by its own name all the same. */
  readonly whole?: { readonly file: WholeFile; readonly index: number } | undefined;
}

/** wanted: the store would take the block now. */
export type Miss = "wanted" | "unwanted";

export interface OpenWhole {
  /** Only for reading. No process evicts the file while this or a duplicate of it is open. */
  readonly fd: number;
  close(): void;
}

export interface StoreFigures {
  /** These two count for all processes that share the store, and may be a few seconds old. */
  readonly usedBytes: number;
  readonly pinnedBytes: number;
  /** What fits without an eviction, by the size and by the reserve of the disk. */
  readonly freeBytes: number;
  /** These count for this process. */
  readonly storedBytes: number;
  readonly evictionCount: number;
  readonly damagedCount: number;
  /** Why the store does not work fully, as a sentence with the next step. Empty if it does. */
  readonly trouble: string;
}

export interface BlockStore {
  readonly figures: StoreFigures;
  read(block: Block, offsetBytes: number, lengthBytes: number): Promise<ReadResult | Miss>;
  /**
   * `parts` has the whole block, and is borrowed until the result: whether the store has it now.
   */
  put(block: Block, parts: readonly Uint8Array[], placing: Placing): Promise<boolean>;
  /** It verifies no data, and counts neither as a use nor as a miss. */
  has(blocks: readonly Block[]): Promise<readonly boolean[]>;
  /** Verifies the block, counts a use, and pins it if asked. False: it needs a `put`. */
  keep(block: Block, pin?: string): Promise<boolean>;
  /** False if there was no such pin. */
  unpin(pin: string): Promise<boolean>;
  pins(): Promise<readonly string[]>;
  /**
   * Null unless the store has all blocks. It first brings in those that lie elsewhere, and verifies
   * all, unless this process has done that and the file has not changed since. That can take long.
   */
  openWhole(file: WholeFile, names: readonly BlockName[]): Promise<OpenWhole | null>;
  close(): Promise<void>;
}
