/**
 * Threads that move the file data of a mount or a gateway (crates/data).
 *
 * Invariant: the memory of a task belongs to the threads until its promise settles. This class
 * keeps it alive. The caller must not touch or detach it meanwhile.
 */
import { assert, CfsError } from "@cfs/core";
import { loadAddon } from "./binding.ts";
import type { ThreadSockets, WireDriver } from "./wire.ts";

interface Binding {
  adopt(wire: object, stream: number, group: number): number;
  cut(group: number): void;
  fetch(task: number, group: number, clusterId: Uint8Array, numbers: Float64Array, ticket: Uint8Array, target: Uint8Array): boolean;
  push(task: number, group: number, head: Uint8Array, fragment: Uint8Array): boolean;
  unpack(task: number, stored: readonly Uint8Array[], chunks: Uint32Array, target: Uint8Array): void;
  rebuild(task: number, dataCount: number, fragments: readonly Uint8Array[], wanted: number, target: Uint8Array): void;
  verify(task: number, blocks: Uint8Array, checksums: Uint8Array, firstBlock: number): void;
  start(): void;
  takeNews(): readonly number[];
  failure(): string;
  threadCount(): number;
  cpuSeconds(): number[];
  close(): void;
}

interface DataAddon {
  readonly DataBinding: new (threadsMax: number, sockets: ThreadSockets | undefined, onNews: () => void) => Binding;
}

/** Blocks of a fragment, with all that its header must confirm. */
export interface BlocksFetch {
  /** 16 bytes. */
  readonly clusterId: Uint8Array;
  readonly segment: Readonly<Record<"id" | "generation" | "k" | "m" | "fragmentBytes", number>>;
  readonly index: number;
  readonly ticket: Uint8Array;
  readonly firstBlock: number;
}

/** A compressed chunk. Its offset counts through all parts of the stored bytes. */
export type StoredChunk = Readonly<Record<"storedOffsetBytes" | "storedBytes" | "rawBytes" | "codec", number>>;

/** A positive code is the errno of a node. */
const codes = { done: 0, dropped: -1, wrongHeader: -2, wrongBlock: -3, wrongInput: -4, linkEvents: -5, threadEnded: -6 } as const;
const absent = new Uint8Array(0);

export class DataThreads {
  readonly threadsMax: number;
  /** Runs after each wake-up by native code. */
  onWake: () => void = () => undefined;
  /** Since the start. */
  fetchedBytes = 0;
  pushedBytes = 0;
  readonly #binding: Binding;
  readonly #tasks = new Map<number, { readonly memory: unknown; readonly end: (code: number) => void }>();
  readonly #links = new Map<number, () => void>();
  readonly #numbers = new Float64Array(7);
  #lastTask = 0;
  #lastGroup = 0;

  /** No thread starts before the first connection or computation. */
  constructor(threadsMax: number, sockets?: ThreadSockets) {
    this.threadsMax = threadsMax;
    this.#binding = new (loadAddon() as DataAddon).DataBinding(threadsMax, sockets, () => this.#takeNews());
  }

  /** For a stream whose connections cannot move to a thread. Its computations can. */
  start(): void {
    this.#binding.start();
  }

  get isRunning(): boolean {
    return this.#binding.threadCount() > 0;
  }

  get connectionCount(): number {
    return this.#links.size;
  }

  /** Of each thread that runs. */
  get cpuSeconds(): number[] {
    return this.#binding.cpuSeconds();
  }

  /** A group is a set of "Blocks" streams to one node. The threads share them out. */
  newGroup(): number {
    return ++this.#lastGroup;
  }

  /** For `Connection.handOver`. Nobody else may send on such a connection. */
  driverOf(group: number): WireDriver {
    return {
      adopt: (wire, stream, onEvents) => {
        const link = this.#binding.adopt(wire, stream, group) | 0;
        this.#links.set(link, onEvents);
        return () => void this.#links.delete(link);
      },
    };
  }

  /** Ends the connections of the group at once. Their tasks fail with UNREACHABLE. */
  cut(group: number): void {
    this.#binding.cut(group);
  }

  /** Fills the target with verified blocks. CORRUPT: the header or a block is wrong. */
  fetch(group: number, { clusterId, segment, index, ticket, firstBlock }: BlocksFetch, target: Uint8Array): Promise<void> {
    this.#numbers.set([segment.id, segment.generation, index, segment.k, segment.m, segment.fragmentBytes, firstBlock]);
    this.fetchedBytes += target.length;
    return this.#run(target, (task) => this.#binding.fetch(task, group, clusterId, this.#numbers, ticket, target));
  }

  /** Sends one frame. Resolves when its memory is free, which does not say that it has arrived. */
  push(group: number, head: Uint8Array, fragment: Uint8Array): Promise<void> {
    this.pushedBytes += fragment.length;
    return this.#run(fragment, (task) => this.#binding.push(task, group, head, fragment));
  }

  /** For blocks that no data thread has fetched. CORRUPT: one of them is wrong. */
  verify(blocks: Uint8Array, checksums: Uint8Array, firstBlock: number): Promise<void> {
    return this.#run(blocks, (task) => this.#binding.verify(task, blocks, checksums, firstBlock));
  }

  /** Fills the target with the raw bytes of the chunks, one after the other. */
  unpack(stored: readonly Uint8Array[], chunks: readonly StoredChunk[], target: Uint8Array): Promise<void> {
    const words = new Uint32Array(4 * chunks.length);
    let at = 0;
    for (const { storedOffsetBytes, storedBytes, rawBytes, codec } of chunks) {
      words[at++] = storedOffsetBytes;
      words[at++] = storedBytes;
      words[at++] = rawBytes;
      words[at++] = codec;
    }
    return this.#run([...stored, target], (task) => this.#binding.unpack(task, stored, words, target));
  }

  /**
   * Computes blocks of fragment `wanted`. `present` has k+m entries, and k of them are not null.
   */
  rebuild(k: number, present: readonly (Uint8Array | null)[], wanted: number, target: Uint8Array): Promise<void> {
    const fragments = present.map((blocks) => blocks ?? absent);
    return this.#run([fragments, target], (task) => this.#binding.rebuild(task, k, fragments, wanted, target));
  }

  /** For `FuseReads.lend`. Resolves when the loan has ended. */
  lend(begin: (threads: object, task: number) => void): Promise<void> {
    return new Promise((resolve) => {
      begin(this.#binding, this.#nextTask());
      this.#tasks.set(this.#lastTask, { memory: null, end: () => resolve() });
    });
  }

  /** Close the connections first. It waits for the threads, and fails what they have not done. */
  close(): void {
    this.#binding.close();
    this.#takeNews();
  }

  #nextTask(): number {
    return (this.#lastTask = (this.#lastTask + 1) & 0x3fff_ffff);
  }

  #run(memory: unknown, begin: (task: number) => boolean | void): Promise<void> {
    return new Promise((resolve, reject) => {
      if (begin(this.#nextTask()) === false) return reject(errorOf(codes.dropped));
      this.#tasks.set(this.#lastTask, { memory, end: (code) => (code === codes.done ? resolve() : reject(errorOf(code))) });
    });
  }

  #takeNews(): void {
    const news = this.#binding.takeNews();
    for (let at = 0; at < news.length; at += 2) {
      const number = news[at] as number;
      const code = news[at + 1] as number;
      if (code === codes.threadEnded) assert(false, `a data thread has ended: ${this.#binding.failure()}`);
      if (code === codes.linkEvents) {
        this.#links.get(number)?.();
      } else {
        this.#tasks.get(number)?.end(code);
        this.#tasks.delete(number);
      }
    }
    this.onWake();
  }
}

function errorOf(code: number): CfsError {
  if (code === codes.dropped) return new CfsError("UNREACHABLE", "the connection of a data thread has ended");
  if (code === codes.wrongHeader) return new CfsError("CORRUPT", "the header of a fragment is damaged, or names another fragment");
  if (code === codes.wrongBlock) return new CfsError("CORRUPT", "wrong checksum in a block of a fragment");
  if (code === codes.wrongInput) return new CfsError("CORRUPT", "a chunk cannot be unpacked, or blocks cannot be rebuilt");
  return CfsError.fromErrno(code, "the node has rejected a read of blocks");
}
