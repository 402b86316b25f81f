/** What a state store is built from, and its settings with their defaults. */
import type { Clock, Logger, Random } from "@cfs/core";

import type { EngineOptions, RocksEngine } from "./rocks-engine.ts";
import { StateMemory } from "./state-memory.ts";

/** What a member's directory is opened as; RocksEngine unless a test says otherwise. */
export type Engine = Pick<
  RocksEngine,
  "directory" | "get" | "isInMemory" | "getMany" | "write" | "marker" | "scan" | "page" | "snapshot" | "close"
>;

export interface EngineMaker {
  open(directory: string, options: EngineOptions): Promise<Engine>;
  /** Removes what the engine has there. */
  destroy(directory: string): Promise<void>;
}

export interface MirroredKvParts {
  readonly clock: Clock;
  readonly log: Logger;
  /** Batches name their keys (last-batch.ts) once `isAllowed` has said so. Default: never. */
  readonly notes?: {
    readonly random: Random;
    readonly isAllowed: (store: Pick<Engine, "get">) => boolean;
    /** So many bytes tell the key from nearly all others. Default: all. */
    readonly stemLengthOf?: (key: string) => number;
  };
  readonly engines?: EngineMaker;
  /** Default: that of state-space.ts. */
  readonly hasSpace?: (directory: string, source?: string) => Promise<boolean>;
}

export interface MirroredKvListener {
  /** The directory is no member any more. */
  onMemberFailed(directory: string, error: Error): void;
  /** A member is being filled: entries so far. `isDone` once, at the end. */
  onResync(directory: string, entryCount: number, isDone: boolean): void;
}

export interface MirroredKvOptions extends Pick<EngineOptions, "memory" | "writeBufferBytes" | "keyOf" | "valueRuleOf"> {
  /** Whose state it is, the node's id: a directory with another one is refused. */
  readonly storeId: string;
  /** Pending bytes that start a flush at once; default 1 MiB. */
  readonly flushBytes?: number;
  /** Pending writes wait this long for company; default 50. */
  readonly flushDelayMs?: number;
  /** Pending bytes from which whenRoom makes callers wait; default 4 MiB. */
  readonly pendingBytesMax?: number;
  /** A member that still writes this long after another was done is dropped; default 10,000. */
  readonly stallMs?: number;
}

export type KvSettings = Required<MirroredKvOptions>;

const mebibyte = 1024 * 1024;

export function optionsOf(options: MirroredKvOptions): KvSettings {
  return {
    memory: options.memory ?? new StateMemory(),
    writeBufferBytes: null,
    flushBytes: mebibyte,
    flushDelayMs: 50,
    pendingBytesMax: 4 * mebibyte,
    stallMs: 10_000,
    keyOf: () => undefined,
    valueRuleOf: () => null,
    ...options,
  };
}

export interface Member {
  engine: Engine;
  /** Not read, and not counted, before it is whole. */
  isComplete: boolean;
  isDamaged?: boolean;
}
